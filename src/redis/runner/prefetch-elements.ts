import { isMultiBlock, type Step } from "../../../protocol/client/call-codec.ts";
import type { ShardScope } from "../../data/transaction.ts";
import { commandOf, type RunnerDependencies } from "./dependencies.ts";
import type { Execution } from "./execution.ts";

/**
 * Below the number of misses after which a step waits for the disk. The next run fetches the pages of further
 * elements.
 */
const MISSES_MAX = 1000;

/**
 * Starts the fetches for all elements of a step that has missed a page, such as an HMGET of many fields. A
 * command ends at its first miss, and would need a run for each page. So this executes it once for each
 * element alone. The caller discards the writes and the replies, and the execution must report nothing.
 */
export function prefetchElements(
  step: Step,
  node: RunnerDependencies,
  newExecution: () => Execution,
  scope: ShardScope,
): void {
  for (const args of isMultiBlock(step) ? step.commands : [step]) {
    const [first, width] = commandOf(node, args)?.row.elements?.(args) ?? [args.length, 1];
    if (first + width >= args.length) continue;
    const execution = newExecution();
    const head = args.slice(0, first);
    for (let at = first; at + width <= args.length && scope.misses < MISSES_MAX; at += width) {
      const start = execution.output.length;
      execution.run([...head, ...args.slice(at, at + width)], undefined);
      execution.output.truncate(start);
    }
  }
}

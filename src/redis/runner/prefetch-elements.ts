import { isMultiBlock, type Step } from "../../../protocol/client/call-codec.ts";
import type { ShardScope } from "../../data/transaction.ts";
import type { Execution } from "./execution.ts";

/**
 * The maximum number of misses while prefetching. It is below the number after which a step waits for the
 * disk. The next run of the step fetches the pages of further elements.
 */
const MISSES_MAX = 1000;

/**
 * Starts the fetches for all elements of a step that has missed a page, such as an HMGET of many fields. A
 * command ends at its first miss, and would need a run for each page. So this function executes the command
 * once for each element. The caller discards the writes and the replies, and `execution` must report nothing.
 */
export function prefetchElements(step: Step, execution: Execution, scope: ShardScope): void {
  for (const args of isMultiBlock(step) ? step.commands : [step]) {
    const [first, width] = execution.find(args)?.row.elements?.(args) ?? [args.length, 1];
    if (first + width >= args.length) continue;
    const head = args.slice(0, first);
    for (let at = first; at + width <= args.length && scope.misses < MISSES_MAX; at += width) {
      const start = execution.output.length;
      const single = [...head, ...args.slice(at, at + width)];
      execution.run(execution.find(single), single, undefined);
      execution.output.truncate(start);
    }
  }
}

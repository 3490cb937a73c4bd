import { isMultiBlock } from "../../protocol/client/call-codec.ts";
import type { LocalCall } from "../../protocol/client/local-pipeline.ts";
import type { ShardRequest } from "./mode.ts";

const ARGUMENTS_MIN = 100_000;

/**
 * Whether the request is a single Redis step for the coordinator with at least `ARGUMENTS_MIN` arguments,
 * such as a huge MSET. Such a step may block the coordinator for so long that it misses its heartbeats and
 * loses its leadership.
 */
export function isLargeStep(request: ShardRequest): boolean {
  const steps = request.isCoordinated ? (request as LocalCall).pipeline?.steps : undefined;
  if (steps?.length !== 1) return false;
  const commands = isMultiBlock(steps[0]!) ? steps[0].commands : [steps[0]!];
  return commands.reduce((sum, args) => sum + args.length, 0) >= ARGUMENTS_MIN;
}

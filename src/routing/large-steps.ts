import { isMultiBlock } from "../../protocol/client/call-codec.ts";
import { isCoordinated } from "../../protocol/client/coordinated.ts";
import type { LocalCall } from "../../protocol/client/local-pipeline.ts";
import type { ShardRequest } from "./mode.ts";

const ARGUMENTS_MIN = 100_000;

/**
 * Whether the request is a Redis step of this node's client with so many arguments that executing it may
 * delay the coordinator's heartbeats. Requests of the binary protocol need no check, because they are limited
 * to far fewer keys.
 */
export function isLargeStep(request: ShardRequest): boolean {
  const steps = isCoordinated(request) ? (request as LocalCall).pipeline?.steps : undefined;
  if (steps?.length !== 1) return false;
  const commands = isMultiBlock(steps[0]!) ? steps[0].commands : [steps[0]!];
  return commands.reduce((sum, args) => sum + args.length, 0) >= ARGUMENTS_MIN;
}

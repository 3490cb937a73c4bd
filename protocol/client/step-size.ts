import type { Features } from "../features.ts";
import { CALL_BYTES_MAX, STEP_BYTES_MAX } from "../limits.ts";

/** The limit on the commands of a step within one group, and also on its writes plus its reply. */
export function stepBytesMax(features: Features): number {
  return features.isActive("largeSteps") ? STEP_BYTES_MAX : CALL_BYTES_MAX;
}

/**
 * The limits on a step within one group. They follow the memory of the cluster's
 * smallest member (`docs/internals/decisions/time-and-memory.md#large-steps`). They decide only what is
 * admitted: decoders and replicas accept the fixed maximums of `limits.ts`.
 */

import {
  CALL_BYTES_MAX,
  LARGE_VALUE_BYTES_MAX,
  RESP_ARGUMENTS_MAX,
  RESP_INLINE_BYTES_MAX,
  STEP_BYTES_MAX,
} from "./limits.ts";
import type { RespLimits } from "./resp/resp-limits.ts";

const MIB = 1024 * 1024;

export const STEP_MIB_MIN = STEP_BYTES_MAX / MIB;
export const STEP_MIB_MAX = 500;
/** A step takes up to about ten times its size in memory, with garbage. */
const MEMORY_PER_STEP = 32;
/** Lua's heap may reach five times its limit, and has addresses of 31 bits. */
const LUA_BYTES_MAX = 384 * MIB;
/** A pending mutation takes about 1 KiB, so those of a step fill about a quarter of the memory. */
const BYTES_PER_MUTATION = 128;

/** `bulkBytesMax` is also the limit on a string, a hash value and a list element. */
export interface StepLimits extends RespLimits {
  /** The limit on the commands of a step, and also on its writes plus its reply. */
  readonly stepBytesMax: number;
  readonly luaBytesMax: number;
  /** The number of mutations of a step that runs long. */
  readonly mutationsMax: number;
  /** The end of an error message about one of these limits. It is empty if no setting helps. */
  readonly remedy: string;
}

/** The default of `--step-mib`. It allows the largest value from 4 GiB on. */
export function stepMibFor(memoryBytes: number): number {
  const bytes = Math.min(memoryBytes / MEMORY_PER_STEP, 2 * LARGE_VALUE_BYTES_MAX);
  return Math.max(STEP_MIB_MIN, Math.floor(bytes / MIB) + 1);
}

/** The limits of a cluster in which `smallest` has the lowest `--step-mib`. */
export function stepLimitsOf(stepMib: number, smallest = "the smallest nodes"): StepLimits {
  const bytes = (stepMib - 1) * MIB;
  const remedy = `. To allow more, raise --step-mib, which is ${stepMib} on ${smallest}`;
  return {
    argumentsMax: RESP_ARGUMENTS_MAX,
    inlineBytesMax: RESP_INLINE_BYTES_MAX,
    bulkBytesMax: Math.min(bytes / 2, LARGE_VALUE_BYTES_MAX),
    commandBytesMax: bytes,
    stepBytesMax: stepMib * MIB,
    luaBytesMax: Math.min(2 * bytes, LUA_BYTES_MAX),
    mutationsMax: bytes / BYTES_PER_MUTATION,
    remedy,
  };
}

/** The end of the error message about a value of `bytes`. No setting helps beyond the largest value. */
export function remedyFor(bytes: number, { remedy = "" }: RespLimits): string {
  return bytes <= LARGE_VALUE_BYTES_MAX ? remedy : "";
}

/** The limits that every cluster allows. They hold until the smallest member is known. */
export const FIXED_LIMITS: StepLimits = {
  ...stepLimitsOf(STEP_MIB_MIN),
  remedy: "",
};

/** The limits of steps across groups, and of the binary protocol's transactions. */
export const LOWEST_LIMITS: StepLimits = { ...FIXED_LIMITS, stepBytesMax: CALL_BYTES_MAX };

export const HIGHEST_LIMITS: StepLimits = stepLimitsOf(STEP_MIB_MAX);

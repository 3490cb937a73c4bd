/**
 * How much of a long read runs between two pauses. The request for each part repeats all arguments, and the
 * nodes encode, decode and check them again. So a slice grows with the arguments, which keeps the time of the
 * whole read proportional to its work.
 */
import type { WorkMeter } from "../../data/work-meter.ts";
import type { Arguments } from "../arguments.ts";

/** The read pauses as soon as it reaches one of these. */
export interface Slice {
  /** The size of the part of the reply. */
  readonly bytes: number;
  /** A value of `WorkMeter.elapsedMs`. */
  readonly endMs: number;
}

/** Handling an argument costs about as much as this many bytes of its content. */
export const ARGUMENT_BYTES = 64;
const SLICE_MS_MIN = 2;
/** The nodes forward and check about this many bytes of arguments in a millisecond. */
const ARGUMENT_BYTES_PER_MS = 256 * 1024;
/** A part has this share of the size of the arguments. */
const PART_SHARE = 1 / 4;
/**
 * It grows up to this share of the limit of a reply, so that it fits into a frame even if it ends with a
 * value of the largest size.
 */
const REPLY_SHARE_MAX = 1 / 16;
/** A slice grows up to this share of the CPU time of a command. */
const CPU_SHARE_MAX = 1 / 3;

/**
 * The slice that begins now, after the arguments were checked. `partBytes`: the size of a part if the
 * arguments are short.
 */
export function sliceOf(args: Arguments, partBytes: number, replyBytesMax: number, work: WorkMeter): Slice {
  let bytes = 0;
  for (const { length } of args) bytes += ARGUMENT_BYTES + length;
  // If the arguments are long, this updates `elapsedMs`, so that checking them does not use up the slice.
  work.chargeBytes(bytes);
  const endMs = Math.min(work.elapsedMs + bytes / ARGUMENT_BYTES_PER_MS, work.commandCpuMs * CPU_SHARE_MAX);
  return {
    bytes: Math.max(partBytes, Math.min(bytes * PART_SHARE, replyBytesMax * REPLY_SHARE_MAX)),
    endMs: Math.max(SLICE_MS_MIN, endMs),
  };
}

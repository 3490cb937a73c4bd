/**
 * Errors of the client are created when an answer arrives, and their stack is the client's own. What helps is
 * the line of the program that made the call.
 *
 * Node and Bun add the functions that wait for a promise to the stack of an error, at no cost for calls that
 * succeed. But Bun leaves out the top level of a module. So there the stack is also taken when a call starts,
 * which costs about 0.3 µs: only if no other call is in progress.
 */
import type { FlotillaError } from "./errors.ts";

const HAS_TOP_LEVEL = !("bun" in process.versions);
const FRAME = /^\s+at /;
/** A frame without a function. From a stack that was set, Bun reads only frames with one. */
const NAMELESS = /^(\s+at )(?:async )?([^\s(]+:\d+:\d+)$/;

/** The stack of a call that starts now; `undefined`: the error will have it by itself. */
export function callSite(): Error | undefined {
  return HAS_TOP_LEVEL ? undefined : new Error();
}

/** Gives `error` the stack of the call that failed. Must be called by a function that waited for it. */
export function atCaller(error: FlotillaError, site: Error | undefined): FlotillaError {
  const frames = userFrames(site ?? new Error());
  if (frames.length > 0) error.stack = [`${error.name}: ${error.message}`, ...frames].join("\n");
  return error;
}

/**
 * The frames after those of the client, which is one file in the package. A program may be bundled with it:
 * then all frames stay.
 */
function userFrames({ stack = "" }: Error): readonly string[] {
  const frames = stack.split("\n").filter((line) => FRAME.test(line));
  const own = fileOf(frames[0] ?? "");
  const first = frames.findIndex(
    (frame) => ![own, ""].includes(fileOf(frame)) && !frame.includes("node:internal"),
  );
  return frames.slice(first < 0 ? 1 : first).map((frame) => frame.replace(NAMELESS, "$1<anonymous> ($2)"));
}

/** The file of a frame: `at get (/a/client.js:1:2)` or `at /a/client.js:1:2`. */
const fileOf = (frame: string): string => /([^\s(]+):\d+:\d+\)?$/.exec(frame)?.[1] ?? "";

/** Bounds memory and output when a program passes its data in place of options. */
const WARNINGS_MAX = 1000;

/**
 * Warnings belong to the process: a program that opens a client for each request must not see them repeated.
 */
const reported = new Set<string>();

/** Emits a process warning the first time that `problem` occurs. */
export function warnOnce(problem: string, advice: () => string): void {
  if (reported.has(problem) || reported.size === WARNINGS_MAX) return;
  reported.add(problem);
  process.emitWarning(`${problem}; ${advice()}`, "FlotillaWarning");
}

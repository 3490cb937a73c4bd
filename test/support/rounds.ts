/** The stage `seeded` of `.ci/nightly` sets this variable. It has time for more thorough tests. */
export const IS_NIGHTLY = process.env.FLOTILLA_TEST_NIGHTLY === "1";

/**
 * How often a random test repeats its work: `usual` times, or `nightly` times in that stage. `RUNS` in the
 * environment overrides both.
 */
export function rounds(usual: number, nightly: number): number {
  return Number(process.env.RUNS ?? (IS_NIGHTLY ? nightly : usual));
}

/**
 * How often a random test repeats its work: `usual` times, or `nightly` times in `.ci/nightly`, which sets
 * `FLOTILLA_TEST_NIGHTLY=1`. `RUNS` in the environment overrides both.
 */
export function rounds(usual: number, nightly: number): number {
  return Number(process.env.RUNS ?? (process.env.FLOTILLA_TEST_NIGHTLY === "1" ? nightly : usual));
}

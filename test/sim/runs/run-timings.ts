import { completeTimings, timingsOf } from "../../../src/settings/timings.ts";

/**
 * Random runs have half the default election timeout, so that their few seconds of faults cause many
 * elections. The tests in `test/sim/cluster` have the defaults.
 */
export const RUN_TIMING_OPTIONS = { electionTimeoutMs: 500 };

export const RUN_TIMINGS = timingsOf(completeTimings(RUN_TIMING_OPTIONS));

/**
 * A test or hook that takes longer than this hangs. The limit says nothing about speed: the longest test must
 * stay below it on a busy machine. `FLOTILLA_TEST_HANG_MS` overrides it.
 */
export const HANG_MS = Number(process.env.FLOTILLA_TEST_HANG_MS ?? 600_000);

/** A single wait gives up before its test does, so that the failure names what it waited for. */
export const HANGING_WAIT_MS = Math.ceil(HANG_MS / 3);

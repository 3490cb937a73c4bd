import { afterEach, beforeEach, type Mock, spyOn } from "bun:test";

/**
 * Records process warnings instead of printing them. Returns a function that lists those of the running test.
 */
export function recordedWarnings(): () => unknown[] {
  let spy: Mock<typeof process.emitWarning>;
  beforeEach(() => {
    spy = spyOn(process, "emitWarning").mockImplementation(() => undefined);
  });
  afterEach(() => spy.mockRestore());
  return () => spy.mock.calls.map(([warning]) => warning);
}

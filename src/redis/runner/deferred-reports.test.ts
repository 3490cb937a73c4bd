import { expect, test } from "bun:test";
import { seededRandom } from "../../lib/prng.ts";
import { withDeferredReports } from "./deferred-reports.ts";

test("a step does not hold the arguments of all its commands", () => {
  let shown = 0;
  const node = { access: {}, keyEvents: {}, monitor: () => shown++ };
  const reports: (() => void)[] = [];
  const deferring = withDeferredReports(node as never, reports, seededRandom(1), () => true);
  const args = [new Uint8Array(1024 * 1024)];
  for (let i = 0; i < 100; i++) {
    deferring.monitor({} as never, args, "0");
    expect(reports.length).toBeLessThan(16);
  }
  expect(shown + reports.length).toBe(100);
});

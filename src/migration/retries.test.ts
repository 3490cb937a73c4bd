import { expect, test } from "bun:test";
import { testJob } from "../../test/support/test-job.ts";
import { VirtualClock } from "../../test/support/virtual-clock.ts";
import { FlotillaError } from "../client/errors.ts";
import { CutOver } from "./cut-over.ts";
import { retrying } from "./retries.ts";

test("a command that follows a store repeats a request through minutes of timeouts, and says so", async () => {
  const clock = new VirtualClock();
  const outer = testJob();
  using cutOver = new CutOver({ ...outer, env: { ...outer.env, clock } });
  const endMs = clock.nowMs() + 120_000;
  let result: unknown;
  void retrying(cutOver.job, async () => {
    if (clock.nowMs() < endMs) throw new FlotillaError("TIMEOUT", "timed out", "unknown");
    return "answered";
  })
    .catch(String)
    .then((outcome) => {
      result = outcome;
    });
  await clock.until(() => result !== undefined, 200_000);
  expect([result, outer.warnings.length]).toEqual(["answered", 11]);
  expect(outer.warnings[0]).toBe("still trying after 10 seconds: timed out");
});

/** Real nodes with default timeouts, under more work than they can do within the request timeout. */
import { expect, test } from "bun:test";
import { LOADS } from "./loads.ts";
import { runTrial } from "./trial.ts";

test.skipIf(process.platform !== "linux").each(["scripts", "fan-out", "tls-connections"] as const)(
  "%s through a follower: no election, error or loss",
  async (name) => {
    const outcome = await runTrial(LOADS[name], { setup: "follower", scale: 1 });
    expect(outcome).toMatchObject({ elections: 0, failedProbes: 0 });
    expect([outcome.errors, outcome.lost ?? 0, outcome.repeated ?? 0]).toEqual([{}, 0, 0]);
  },
);

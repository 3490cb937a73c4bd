/** Real nodes with default timeouts on slow links. */
import { describe, expect, test } from "bun:test";
import { HANGING_WAIT_MS } from "../../test/support/hang-limit.ts";
import { flotillaCluster } from "./cluster.ts";
import { type Plan, TRANSFERS } from "./transfers.ts";

/** A large value needs two seconds: more than the election timeout, and less than the request timeout. */
const PLAN: Plan = {
  speed: { roundTripMs: 40, mbit: 20 },
  largeBytes: 5_000_000,
  bulkBytes: 10_000_000,
  deadlineMs: HANGING_WAIT_MS,
};

describe.skipIf(process.platform !== "linux").each(["without", "with"])("%s TLS", (mode) => {
  test.each([...TRANSFERS])("$what: the data is sent once, without elections or errors", async (transfer) => {
    await using cluster = await flotillaCluster({ tls: mode === "with" });
    const outcome = await transfer.measure(cluster, PLAN);
    expect(outcome).toMatchObject({ failure: undefined, elections: 0, othersErrors: [] });
    // Fewer bytes would mean that the nodes bypass the links. Only a read may use the follower's own replica.
    const least = transfer.what.includes("read") ? 0 : 1;
    expect(outcome.sentBytes / outcome.necessaryBytes).toBeWithin(least, 1.3);
    expect(outcome.bytesDuringGet / outcome.necessaryBytes, "short reads pass the data").toBeLessThan(0.7);
  });
});

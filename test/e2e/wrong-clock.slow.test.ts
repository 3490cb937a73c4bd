/**
 * One of three real nodes has a wrong wall clock for a while. `test/sim/cluster/clocks.slow.test.ts` has more
 * cases.
 */
import { expect, test } from "bun:test";
import { withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { canFakeClocks, FakeClock } from "../support/fake-clock.ts";

const DAY_S = 86_400;
const HOUR_MS = 3_600_000;
const KEYS = 40;

if (!canFakeClocks) console.log("skipped: install Debian's package libfaketime to test wrong clocks");

test.skipIf(!canFakeClocks)(
  "a node whose clock is a day ahead says so, and keys expire in time meanwhile and afterwards",
  async () => {
    using clock = new FakeClock();
    await withCluster({ wrappers: { n1: clock.wrapper } }, async (cluster) => {
      const client = await cluster.connect();
      const expectRightExpiries = async (when: string) => {
        const shortMs = performance.now();
        for (let i = 0; i < KEYS; i++) {
          await client.put(`hour:${i}`, "v", { expiresAtMs: Date.now() + HOUR_MS });
          await client.put(`short:${i}`, "v", { ttlMs: 1_000 });
        }
        for (let i = 0; i < KEYS; i++) expect(await client.get(`hour:${i}`), when).not.toBeUndefined();
        const areGone = async () => {
          for (let i = 0; i < KEYS; i++) if ((await client.get(`short:${i}`)) !== undefined) return false;
          return true;
        };
        await eventually(`keys with a second to live have expired ${when}`, areGone, { deadlineMs: 10_000 });
        expect(performance.now() - shortMs).toBeGreaterThan(900);
      };
      const untilClockIs = (isWrong: boolean) =>
        eventually(
          `n1 says whether its clock is wrong: ${isWrong}`,
          async () => {
            const { nodes } = await cluster.status(cluster.node("n2"));
            return nodes.find(({ id }) => id === "n1")?.status?.clock?.isWrong === isWrong;
          },
          { intervalMs: 200 },
        );
      await untilClockIs(false);
      clock.set(DAY_S);
      await expectRightExpiries("while the clock is wrong");
      await untilClockIs(true);
      await expectRightExpiries("while the clock is known to be wrong");
      await eventually("n1 logs it", () =>
        cluster.node("n1").lines.some((line) => line.includes("clock differs from the others'")),
      );
      clock.set(0);
      await untilClockIs(false);
      await expectRightExpiries("when the clock is right again");
    });
  },
);

/** Indexing keeps up with writes, in steps that the time budget allows. */
import { expect, spyOn, test } from "bun:test";
import { GroupIndex } from "../../src/replica/search/group-index.ts";
import { WORK } from "../../src/time/kinds.ts";
import { OVERRUN_MS_MAX } from "../../src/time/time-budget.ts";
import { eventually } from "../support/eventually.ts";
import { SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { pushableClock } from "../support/server/pushable-clock.ts";

const KEYS = 2000;
const KEY_MS = 1;
/** A search and the background job also index keys, within their shares of the same turn. */
const SHARES_MS = 10;

test.each([
  ["and not at the pace of a background job", "nothing"],
  ["also while a search waits for it", "search"],
  ["which slow down a writer that adds to the backlog", "write"],
])("a large write is indexed over several turns, %s", async (_, next) => {
  const clock = pushableClock();
  const { node, port } = (await startMemoryNodes(1, { clock }))[0]!;
  try {
    const { host, searches } = node.components!;
    using redis = await SearchClient.connect(port);
    await redis.run("FT.CREATE i SCHEMA n NUMERIC");
    await eventually("the index is built", () => searches.indexes.status?.building === 0);
    const { indexChange } = GroupIndex.prototype;
    let [inTurn, inTurnMax, longTurns, firstKeyMs] = [0, 0, 0, 0];
    const { endOfTurn, nowMs } = clock;
    // While a turn indexes keys, only their time counts. Otherwise a busy machine would end the turn early.
    clock.nowMs = () => (inTurn === 0 ? nowMs() : firstKeyMs + inTurn * KEY_MS);
    // The system's clock reads the sockets after each callback that has taken long.
    clock.endOfTurn = (callback) =>
      endOfTurn(() => {
        inTurn = 0;
        callback();
      });
    using indexed = spyOn(GroupIndex.prototype, "indexChange").mockImplementation(function (
      this: GroupIndex,
    ) {
      if (inTurn === 0) firstKeyMs = nowMs();
      inTurnMax = Math.max(inTurnMax, ++inTurn);
      if (inTurn * KEY_MS === 2 * SHARES_MS) longTurns++;
      clock.push(KEY_MS);
      host.time.charge(1000 * KEY_MS);
      indexChange.call(this);
    });
    let written = 0;
    const write = () => {
      const script = `for i = ${written + 1}, ${written + KEYS} do redis.call('hset', 'k' .. i, 'n', i) end`;
      written += KEYS;
      return redis.run("EVAL", script, "0");
    };
    await write();
    if (next === "search") await redis.run("FT.SEARCH i * LIMIT 0 0");
    if (next === "write") await write();
    await eventually("all keys are indexed", () => indexed.mock.calls.length >= written);
    expect(inTurnMax * KEY_MS).toBeLessThanOrEqual(OVERRUN_MS_MAX + SHARES_MS);
    if (next === "write") expect(longTurns).toBeGreaterThanOrEqual((KEYS * KEY_MS) / OVERRUN_MS_MAX);
    else expect(longTurns).toBe(2);
    // The background job gets only a fraction of an equal share. A waiting search has a share of its own.
    if (next !== "search")
      expect(host.time.measuredMs(WORK.applying)).toBeGreaterThan(0.5 * written * KEY_MS);
  } finally {
    await node.stop();
  }
});

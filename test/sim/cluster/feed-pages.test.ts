/** The change feed at the start of a compacted log, and inside a long transaction. */
import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { type ClientRequest, NO_SESSION } from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import { MemoryNetwork } from "../world/network.ts";

const SHARD = shardId(0);
const PUT = {
  kind: "put",
  stamp: NO_SESSION,
  key: utf8("k"),
  value: utf8("v"),
  condition: "always",
} as const;

async function startNode() {
  const clock = new VirtualClock();
  const random = seededRandom(testSeed("feed-pages"));
  const network = new MemoryNetwork(clock, random);
  const machine = bootFounders(["n1"], {
    network,
    random,
    shards: 1,
    sizes: { logBytesMax: 0, feed: { pageBytes: 64, cutBytes: 64 } },
  })[0]!;
  const execute = async (request: ClientRequest) => {
    const answer = machine.execute(request, "forward");
    await clock.until(() => machine.oldestCall === undefined);
    return answer;
  };
  await clock.until(() => clock.nowMs() >= 1500);
  const start = await execute({
    kind: "watchStart",
    shard: SHARD,
    key: utf8(""),
    isPrefix: true,
    cursor: undefined,
  });
  if (typeof start === "string" || start.kind !== "changes")
    throw new Error(`no watch starts: ${JSON.stringify(start)}`);
  const request = {
    kind: "changes",
    history: start.history,
    filters: undefined,
    waitMs: 0,
    isFallback: false,
  } as const;
  const changesFrom = (index: number) =>
    execute({ ...request, from: { shards: shardRange(SHARD), index, offset: 0 } });
  return { clock, machine, execute, changesFrom };
}

test("the feed continues at the first entry of the log, and refuses the entry before it", async () => {
  const { clock, machine, execute, changesFrom } = await startNode();
  await execute(PUT);
  const { lastIndex } = machine.describe(SHARD, 0)!;
  void machine.components!.engine.flush();
  await clock.until(() => machine.describe(SHARD, 0)!.firstIndex > lastIndex);
  await execute(PUT);

  const { firstIndex } = machine.describe(SHARD, 0)!;
  expect(await changesFrom(firstIndex)).toMatchObject({ kind: "changes" });
  expect(await changesFrom(firstIndex - 1)).toMatchObject({ error: "COMPACTED" });
});

test("a page that ends inside a transaction says so", async () => {
  const { machine, execute, changesFrom } = await startNode();
  const entries = ["a", "b"].map((key) => ({ key: utf8(key), value: new Uint8Array(100) }));
  await execute({ kind: "batch", stamp: NO_SESSION, entries });
  const index = machine.describe(SHARD, 0)!.lastIndex;
  expect(await changesFrom(index)).toMatchObject({ isCut: true, next: { index, offset: 1 } });
});

/**
 * The times by which an archive divides the parts of batches. The tests play the coordinator of a node with
 * two groups.
 */
import { expect, test } from "bun:test";
import { ByteWriter } from "../../../protocol/cbor.ts";
import { coordinated } from "../../../protocol/client/coordinated.ts";
import { logIndex, shardId } from "../../../protocol/ids.ts";
import { decodeLoggedRecords } from "../../../protocol/log/logged-record.ts";
import { encodeMutations } from "../../../protocol/log/mutations.ts";
import { type ClientRequest, type ClientResponse, NO_SESSION } from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { decodeChanges } from "../../../src/backup/format/blocks.ts";
import { PendingChanges } from "../../../src/backup/take/pending-changes.ts";
import { fromUtf8, utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { keyPerShard } from "../../support/server/groups.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import { MemoryNetwork } from "../world/network.ts";

const SHARD = shardId(1);
const [ELSEWHERE, KEY] = keyPerShard(2).map(utf8) as [Uint8Array, Uint8Array];
const OTHER_KEY = utf8(`{${fromUtf8(KEY)}}other`);
const PLACE = { shard: SHARD, keyspace: undefined };
/** Below the ids of the node's own coordinator. */
const ID = { generation: 0, number: 1 };

async function startNode() {
  const clock = new VirtualClock();
  const random = seededRandom(testSeed("archived-batches"));
  const network = new MemoryNetwork(clock, random);
  const sizes = { feed: { pageBytes: 1, cutBytes: 1024 } };
  const machine = bootFounders(["n1"], { network, random, shards: 2, groups: 2, sizes })[0]!;
  const pass = (ms: number): Promise<void> => {
    const endMs = clock.nowMs() + ms;
    return clock.until(() => clock.nowMs() >= endMs);
  };
  const execute = async (request: ClientRequest): Promise<ClientResponse> => {
    const answer = machine.execute(request, "forward");
    await clock.until(() => machine.oldestCall === undefined);
    expect(await answer).not.toMatchObject({ kind: "error" });
    return (await answer) as ClientResponse;
  };
  await pass(1500);
  let from = { shards: shardRange(SHARD), index: machine.describe(SHARD, 0)!.lastIndex + 1, offset: 0 };
  const pending = new PendingChanges([{ ...from, index: logIndex(from.index), timeMs: 0 }], 0);
  return {
    pass,
    execute,
    nowMs: () => Math.floor(clock.wallMs()),
    put: (key: Uint8Array, value: string) =>
      execute({ kind: "put", stamp: NO_SESSION, key, value: utf8(value), condition: "always" }),
    lock: () =>
      execute({
        kind: "lockKeys",
        shard: SHARD,
        id: ID,
        needs: [{ kind: "key", ...PLACE, key: KEY, tokens: [] }],
      }),
    finish: (commitMs: number) => {
      const splice = {
        kind: "splice",
        ...PLACE,
        key: KEY,
        event: "",
        offset: 0,
        length: 0,
        value: utf8("part"),
      } as const;
      const mutations = encodeMutations(new ByteWriter(), [splice]);
      return execute({
        kind: "finishBatch",
        shard: SHARD,
        id: ID,
        shards: [SHARD],
        commitMs,
        isStrict: false,
        mutations,
        waits: [],
      });
    },
    /** Reads one record at most, and returns up to which time the archive is complete. */
    async readPage(waitMs = 0): Promise<number> {
      const request = {
        kind: "changes",
        history: "",
        from,
        filters: undefined,
        knowsBatches: true,
        waitMs,
        isFallback: false,
      } as const;
      const page = await execute(request);
      if (page.kind !== "changes") throw new Error(Bun.inspect(page));
      pending.addPage({ ...page, from, next: [page.next], records: decodeLoggedRecords(page.body) });
      from = page.next;
      return pending.completeMs;
    },
    /** The times of the writes, in the order of the log. */
    async archivedTimes(): Promise<readonly number[]> {
      while (from.index <= machine.describe(SHARD, 0)!.lastIndex) await this.readPage();
      const changes = pending.take().blocks.flatMap(decodeChanges);
      return changes.flatMap((change) => (change.kind === "effects" ? change.timeMs : []));
    },
  };
}

test.each(["keeps up", "is behind"])(
  "an archive that %s is not complete beyond a part that it lacks",
  async (pace) => {
    const node = await startNode();
    await node.put(KEY, "before");
    await node.lock();
    const commitMs = node.nowMs();
    const completions = [];
    for (const value of ["first", "second"]) {
      await node.pass(100);
      await node.put(OTHER_KEY, value);
    }
    if (pace === "is behind") await node.finish(commitMs);
    for (let page = 0; page < 3; page++) completions.push(await node.readPage());
    expect(Math.max(...completions)).toBeLessThan(commitMs);

    if (pace === "keeps up") await node.finish(commitMs);
    const [, , secondMs, partMs] = await node.archivedTimes();
    expect([partMs, secondMs! > commitMs]).toEqual([commitMs, true]);
    // Although the group is idle.
    await node.pass(1000);
    const laterMs = node.nowMs();
    expect(await node.readPage(100)).toBeGreaterThanOrEqual(laterMs - 1);
  },
);

test("the writes of a key keep their order in time although the log of the coordinator is ahead, and then behind", async () => {
  const node = await startNode();
  await node.put(KEY, "before");
  await node.lock();
  await node.finish(node.nowMs() + 5000);
  await node.put(KEY, "after");
  const entries = [KEY, ELSEWHERE].map((key) => ({ key, value: utf8("batch") }));
  await node.execute(coordinated({ kind: "batch", stamp: NO_SESSION, entries }));
  await node.pass(100);
  const times = await node.archivedTimes();
  expect(times).toHaveLength(4);
  expect(times).toEqual(times.toSorted((a, b) => a - b));
});

test("a late copy of a lock request does not delete a key that has expired under the lock", async () => {
  const node = await startNode();
  const put = { kind: "putWith", stamp: NO_SESSION, key: KEY, value: KEY, condition: "always" } as const;
  await node.execute({ ...put, expiry: "after", expiryMs: 200, answersOld: false });
  await node.lock();
  const commitMs = node.nowMs();
  await node.pass(500);
  await node.lock();
  expect(await node.archivedTimes()).toHaveLength(1);
  await node.finish(commitMs);
});

/** Snapshots that arrive in a real engine, which imports their large shards. */
import { expect, test } from "bun:test";
import { logIndex, nodeId, shardId, term } from "../../../protocol/ids.ts";
import type { SnapshotPart } from "../../../protocol/peer/peer-messages.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { DIRECTORY, openSections } from "../../../test/support/storage/imports.ts";
import { settle } from "../../../test/support/store-run.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { utf8 } from "../../lib/bytes.ts";
import { xxh32 } from "../../lib/hash.ts";
import { initialConfiguration } from "../../raft/configuration.ts";
import { DATA_PREFIX_BYTES, EngineKeys } from "../state/engine-keys.ts";
import { GroupSpace } from "./group-space.ts";
import { EntriesPart, encodeHeadSlice } from "./snapshot-format.ts";
import { encodeHead } from "./snapshot-head.ts";
import { SnapshotReceiver } from "./snapshot-receiver.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const HEAD = encodeHead({
  index: logIndex(40),
  term: term(2),
  membership: { index: logIndex(7), configuration: initialConfiguration([n1, n2]) },
  logTimeMs: 0,
  replicatedIndex: logIndex(30),
  dump: null,
});

/** A stream with this many keys in each shard. */
function partsOf(counts: readonly number[], stream = 1): SnapshotPart[] {
  const all = [encodeHeadSlice(HEAD, 0, HEAD.length)];
  const entries = new EntriesPart(500);
  for (const [shard, count] of counts.entries()) {
    if (shard > 0) entries.beginShard(shard);
    for (let n = 0; n < count; n++) {
      entries.add(utf8(`\0${1000 + n}`), {
        value: new Uint8Array(100),
        expiresAt: 0,
        revision: 2,
        isCollection: false,
      });
      if (entries.isFull) all.push(entries.take());
    }
  }
  all.push(entries.take());
  let digest = 0;
  return all.map((data, part) => {
    digest = xxh32(data, digest);
    return {
      kind: "snapshotPart",
      from: n1,
      to: n2,
      term: term(5),
      stream,
      part,
      last: part === all.length - 1,
      digest,
      data,
    };
  });
}

async function follower(fs: MemoryFileSystem, clock: VirtualClock) {
  const engine = await openSections(fs, clock, { sectionPrefixBytes: DATA_PREFIX_BYTES });
  const keys = new EngineKeys();
  const space = new GroupSpace(
    { shards: { first: shardId(0), end: shardId(3) }, writeBack() {} },
    engine,
    keys,
  );
  const finished: SnapshotPart[] = [];
  const receiver: SnapshotReceiver = new SnapshotReceiver(
    n2,
    space,
    () => {},
    () => {
      const last = receiver.takeFinished();
      if (last !== undefined) finished.push(last);
    },
  );
  const pass = (ms: number) => new Promise<void>((resolve) => clock.timer(ms, resolve));
  const counts = () =>
    [0, 1, 2].map((shard) => {
      const [gte, lt] = keys.span(shardId(shard), space.bank === 0 ? 1 : 0);
      let count = 0;
      for (const rows = engine.iterate({ gte, lt }); rows.next(); ) count++;
      return count;
    });
  const tableFiles = () => fs.list(DIRECTORY).filter((name) => name.endsWith(".table")).length;
  return { engine, space, receiver, finished, pass, counts, tableFiles };
}

function withFollower(check: (parts: Awaited<ReturnType<typeof follower>>) => Promise<void>) {
  const clock = new VirtualClock();
  return settle(clock, follower(new MemoryFileSystem(), clock).then(check));
}

test("large shards are imported, and the last part is acknowledged only after that", () =>
  withFollower(async ({ engine, receiver, finished, pass, counts }) => {
    const parts = partsOf([200, 5, 100]);
    const last = parts.pop()!;
    for (const part of parts) expect(receiver.receive(part).ack).toMatchObject({ next: part.part + 1 });
    expect(receiver.isBusy).toBe(true);
    for (const repeated of [last, last])
      expect(receiver.receive(repeated)).toMatchObject({ ack: undefined, whole: undefined });
    expect(receiver.receive(parts[1]!).ack).toMatchObject({ next: last.part });
    expect(counts()).toEqual([0, 5, 0]);
    await pass(100);
    expect(counts()).toEqual([200, 5, 100]);
    expect(finished).toHaveLength(1);
    expect(receiver.receive(finished[0]!)).toMatchObject({
      ack: { next: last.part + 1 },
      whole: { from: n1 },
    });
    expect(receiver.receive(last)).toMatchObject({ ack: { next: last.part + 1 }, whole: undefined });
    expect(engine.unloggedBytes).toBeLessThan(1000);
  }));

test("a new stream removes the files of an unfinished one, and is imported too", () =>
  withFollower(async ({ engine, receiver, finished, pass, counts, tableFiles }) => {
    for (const part of partsOf([300, 300]).slice(0, -1)) receiver.receive(part);
    await pass(100);
    expect(tableFiles()).toBeGreaterThan(10);
    for (const part of partsOf([100], 2)) receiver.receive(part);
    await pass(100);
    expect(finished.map(({ stream }) => stream)).toEqual([2]);
    expect(counts()).toEqual([100, 0, 0]);
    expect([tableFiles(), engine.unloggedBytes]).toEqual([engine.stats().tables, 0]);
  }));

test("a stream that is dropped while it finishes leaves nothing, and reports nothing", () =>
  withFollower(async ({ receiver, finished, pass, counts }) => {
    for (const part of partsOf([200, 5])) receiver.receive(part);
    receiver.forget();
    await pass(100);
    expect([finished, counts()]).toEqual([[], [0, 0, 0]]);
  }));

test("a bank whose old data is still in the engine is filled through the memtable", () =>
  withFollower(async ({ engine, space, receiver, finished, pass, counts }) => {
    for (const stream of [1, 2]) {
      for (const part of partsOf([100 * stream], stream)) receiver.receive(part);
      await pass(100);
      receiver.receive(finished.pop()!);
      space.switchBank();
      space.clearInactive();
    }
    const before = engine.unloggedBytes;
    for (const part of partsOf([50, 100], 3)) receiver.receive(part);
    await pass(100);
    expect(counts()).toEqual([50, 100, 0]);
    expect(engine.unloggedBytes - before).toBeWithin(50 * 100, 100 * 100);
  }));

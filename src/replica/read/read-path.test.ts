import { expect, test } from "bun:test";
import type { Query } from "../../../protocol/client/data-messages.ts";
import { LEADER_BUSY } from "../../../protocol/errors.ts";
import { groupId, type LogIndex, logIndex, nodeId, shardId, term } from "../../../protocol/ids.ts";
import type { ClientResponse, Scan } from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { dataPathOf } from "../../../test/support/replica/data-path.ts";
import { FAST_LINKS } from "../../../test/support/replica/plentiful.ts";
import { ScriptedCore } from "../../../test/support/replica/scripted-core.ts";
import { MemoryLog } from "../../../test/support/server/memory-log.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { timeBudget } from "../../../test/support/work-meters.ts";
import { consoleLog } from "../../env/console-log.ts";
import { utf8 } from "../../lib/bytes.ts";
import { DEFAULT_BACKLOG } from "../../memory/memory-shares.ts";
import { requestOf } from "../../server/redis/connection/local-call.ts";
import type { WriteBatch } from "../../storage/engine.ts";
import { openLsm } from "../../storage/lsm.ts";
import { WORK } from "../../time/kinds.ts";
import { LATE_MS } from "../../time/time-budget.ts";
import type { AppliedState } from "../applied-state.ts";
import { RequestStats } from "../request-stats.ts";
import { ApplyBuffer } from "../state/apply-buffer.ts";
import { EngineKeys } from "../state/engine-keys.ts";
import { KeyValueMachine } from "../state/key-value-machine.ts";
import { ReadPath } from "./read-path.ts";

const SHARD = shardId(0);
const SCAN: Scan = {
  kind: "scan",
  start: utf8(""),
  end: undefined,
  limit: 1,
  keysOnly: true,
  consistency: "linearizable",
  shard: undefined,
};

/** A leader at the log time 1, whose clock says `clockMs`. It has confirmed one scan. */
async function leaderWithScan(clockMs: number, fill: (batch: WriteBatch, keys: EngineKeys) => void) {
  const fs = new MemoryFileSystem();
  const clock = new VirtualClock();
  const env = { fs, background: inlineBackground(fs), clock, log: consoleLog("error") };
  const engine = await openLsm(env, "/d");
  const keys = new EngineKeys();
  const batch = engine.newBatch();
  fill(batch, keys);
  engine.writeUnlogged(batch);

  const { reader, work, machine } = dataPathOf(
    KeyValueMachine.create(shardRange(SHARD), new ApplyBuffer(engine), keys),
  );
  const core = new ScriptedCore();
  core.lead(1);
  const state = { index: logIndex(1), logTimeMs: 1, mayExpire: clockMs > 1 } as AppliedState;
  const deps = {
    group: groupId(1),
    self: nodeId("n1"),
    clock,
    limits: { backlog: DEFAULT_BACKLOG, waitingRequestsMax: 10_000 },
    space: undefined,
    machine,
    reader,
    work,
    time: timeBudget(),
    stats: new RequestStats(),
    links: FAST_LINKS,
    log: new MemoryLog(),
  };
  const replica = { proposeRaw: (): LogIndex | undefined => undefined };
  const reads = new ReadPath(deps, {
    replica,
    core,
    state,
    writes: { timeMs: clockMs, wallMs: clockMs },
    splits: { mustRepeat: false },
    age: { staleReadArrived: () => {}, statedMs: () => 0, noticeSuspension: () => {} },
    termOf: () => term(1),
    wake: () => {},
    noteWork: () => {},
  });
  const answers: ClientResponse[] = [];
  reads.add(shardId(0), SCAN, { reply: (_id, response) => void answers.push(response) }, 1, 0);
  reads.submit();
  reads.confirm({ reads: [{ round: 1, index: logIndex(1) }], lostReadsUpTo: 0 } as never);
  return { engine, machine, replica, reads, answers, time: deps.time };
}

test("a scan over many deleted keys goes on in later turns, and finds what is behind them", async () => {
  const { engine, reads, answers } = await leaderWithScan(1, (batch, keys) => {
    for (let n = 0; n < 50_000; n++) batch.delete(keys.of(SHARD, undefined, utf8(`key${n + 100_000}`)));
    batch.put(keys.of(SHARD, undefined, utf8("last")), utf8("value"));
  });
  reads.serve(0);
  let turns = 0;
  for (; reads.hasPostponed; turns++) {
    const before = engine.stats().deletedKeysScanned;
    reads.servePostponed(0);
    expect(engine.stats().deletedKeysScanned - before).toBeLessThan(11_000);
  }
  expect(turns).toBeGreaterThan(4);
  expect(answers).toEqual([
    { kind: "entries", entries: [{ key: utf8("last"), value: utf8("") }], more: false },
  ]);
  await engine.close();
});

test("a scan over deleted keys ends although writes keep cutting the engine's empty spans", async () => {
  const keyAt = (keys: EngineKeys, n: number) => keys.of(SHARD, undefined, utf8(`key${n + 100_000}`));
  const { engine, reads, answers } = await leaderWithScan(1, (batch, keys) => {
    for (let n = 0; n < 32_000; n++) batch.delete(keyAt(keys, n));
  });
  const keys = new EngineKeys();
  reads.serve(0);
  for (let turn = 0; turn < 70 && reads.hasPostponed; turn++) {
    reads.servePostponed(0);
    const batch = engine.newBatch();
    for (let n = 0; n < 32_000; n += 32) {
      batch.put(keyAt(keys, n), utf8("value"));
      batch.delete(keyAt(keys, n));
    }
    engine.writeUnlogged(batch);
  }
  expect(answers).toEqual([{ kind: "entries", entries: [], more: false }]);
  await engine.close();
});

test("a scan ends although each entry that moves the log time comes with the next lock", async () => {
  const { engine, machine, replica, reads, answers } = await leaderWithScan(9, (batch, keys) =>
    batch.put(keys.of(SHARD, undefined, utf8("overdue")), utf8("value"), 5),
  );
  let id = { generation: 1, number: 0 };
  // The log time stays behind, as it does when further keys keep reaching their deadlines.
  replica.proposeRaw = () => {
    id = { ...id, number: id.number + 1 };
    machine.locks.apply({ kind: "lock", id, locks: [{ shard: SHARD, keyspace: undefined, hashes: [1] }] }, 1);
    return logIndex(1);
  };
  const serve = (): void => {
    reads.serve(0);
    while (reads.hasPostponed) reads.servePostponed(0);
  };
  serve();
  serve();
  expect(reads.waitingForLocks).toBe(1);
  machine.locks.apply({ kind: "unlock", id, shards: [SHARD] }, 1);
  serve();
  expect(answers).toHaveLength(1);
  await engine.close();
});

test("a long queue of late queries that cannot be returned is not searched again for each of them", async () => {
  const { engine, reads, time } = await leaderWithScan(1, () => {});
  const length = 2000;
  const key = utf8("key");
  const query = requestOf(key, [utf8("STRLEN"), key], "stale") as Query;
  const responses: ClientResponse[] = [];
  const sink = { reply: (_id: number, response: ClientResponse) => void responses.push(response) };
  let checks = 0;
  const firm = Object.defineProperty({ ...query }, "mayReturn", { get: () => ++checks < 0 });
  for (let i = 0; i < length; i++) reads.readStale(SHARD, firm, sink, i, 0);
  query.mayReturn = true;
  reads.readStale(SHARD, query, sink, length, 0);
  time.run(WORK.reads, () => time.charge(2000 * LATE_MS));
  while (reads.hasPostponed) time.run(WORK.reads, () => reads.servePostponed(0));
  expect(responses.map((response) => response === LEADER_BUSY)).toEqual([true, ...Array(length).fill(false)]);
  expect(checks).toBeLessThan(10 * length);
  await engine.close();
});

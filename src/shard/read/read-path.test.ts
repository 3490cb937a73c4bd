import { expect, test } from "bun:test";
import { logIndex, nodeId, shardId, term } from "../../../protocol/ids.ts";
import type { ClientResponse, Scan } from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { inlineBackground } from "../../../test/support/inline-background.ts";
import { MemoryFileSystem } from "../../../test/support/memory-fs.ts";
import { MemoryLog } from "../../../test/support/server/memory-log.ts";
import { dataPathOf } from "../../../test/support/shard/data-path.ts";
import { ScriptedCore } from "../../../test/support/shard/scripted-core.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { consoleLog } from "../../env/console-log.ts";
import { utf8 } from "../../lib/bytes.ts";
import { openLsm } from "../../storage/lsm.ts";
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

test("a scan over many deleted keys goes on in later turns, and finds what is behind them", async () => {
  const fs = new MemoryFileSystem();
  const clock = new VirtualClock();
  const env = { fs, background: inlineBackground(fs), clock, log: consoleLog("error") };
  const engine = await openLsm(env, "/d");
  const keys = new EngineKeys();
  const batch = engine.newBatch();
  for (let n = 0; n < 50_000; n++) batch.delete(keys.of(SHARD, undefined, utf8(`key${n + 100_000}`)));
  batch.put(keys.of(SHARD, undefined, utf8("last")), utf8("value"));
  engine.writeUnlogged(batch);

  const { reader, budget, machine } = dataPathOf(
    KeyValueMachine.create(shardRange(SHARD), new ApplyBuffer(engine), keys),
  );
  const core = new ScriptedCore();
  core.lead(1);
  const state = { index: logIndex(1), logTimeMs: 1, mayExpire: false } as AppliedState;
  const deps = {
    self: nodeId("n1"),
    clock,
    pauses: undefined,
    machine,
    reader,
    budget,
    stats: new RequestStats(),
    log: new MemoryLog(),
  };
  const reads = new ReadPath(deps, core, state, { timeMs: 1, wallMs: 1 }, () => term(1));
  const answers: ClientResponse[] = [];
  reads.add(shardId(0), SCAN, { reply: (_id, response) => void answers.push(response) }, 1, 0);
  reads.submit();
  reads.confirm({ reads: [{ round: 1, index: logIndex(1) }], lostReadsUpTo: 0 } as never);
  reads.serve(0, { bytesLeft: 0 }, () => undefined);
  let turns = 0;
  for (; reads.hasPostponed; turns++) {
    const before = engine.stats().deletedKeysScanned;
    reads.servePostponed(0, { bytesLeft: 0 }, () => undefined);
    expect(engine.stats().deletedKeysScanned - before).toBeLessThan(11_000);
  }
  expect(turns).toBeGreaterThan(4);
  expect(answers).toEqual([
    { kind: "entries", entries: [{ key: utf8("last"), value: utf8("") }], more: false },
  ]);
  await engine.close();
});

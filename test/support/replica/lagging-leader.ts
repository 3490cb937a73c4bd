import { logIndex, shardId } from "../../../protocol/ids.ts";
import { type Call, NO_SESSION } from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import type { Transaction } from "../../../src/data/transaction.ts";
import { EntryBuffers } from "../../../src/replica/log/entry-buffers.ts";
import { ApplyBuffer } from "../../../src/replica/state/apply-buffer.ts";
import { EngineKeys } from "../../../src/replica/state/engine-keys.ts";
import { EntryEncoder, EntryReader } from "../../../src/replica/state/entry-codec.ts";
import { KeyValueMachine } from "../../../src/replica/state/key-value-machine.ts";
import { MemoryEngine } from "../storage/memory-engine.ts";
import { workMeter } from "../work-meters.ts";
import { dataPathOf, NO_WAITERS } from "./data-path.ts";

/** A leader whose entries wait in `log` until the test applies them. */
export function laggingLeader(work = workMeter(), pageCacheBytes?: number, chunkBytes?: number) {
  const engine = new MemoryEngine();
  const buffer = new ApplyBuffer(engine, pageCacheBytes, chunkBytes);
  buffer.chunks.isAllowed = () => true;
  const events: string[] = [];
  const machine = KeyValueMachine.create(shardRange(1), buffer, new EngineKeys(), {
    effectsReader: (mutations) => events.push(...mutations.flatMap((m) => ("event" in m && m.event) || [])),
  });
  let current: (transaction: Transaction) => unknown;
  const runner = {
    waiters: NO_WAITERS,
    declaredKeys: () => [],
    beginsByAdding: () => true,
    run: (_request: unknown, transaction: Transaction) => {
      const result = current(transaction);
      const reply = result instanceof Uint8Array ? result : new Uint8Array(0);
      transaction.reserve(reply.length);
      return reply;
    },
  };
  const { executor } = dataPathOf(machine, { runner, work });
  const batch = new EntryEncoder(new EntryBuffers(1024));
  const log: Uint8Array[] = [];
  const clock = { nowMs: 1000 };
  let applied = 0;
  const apply = (count = log.length) => {
    for (const data of log.splice(0, count)) {
      const reader = new EntryReader();
      reader.open(data);
      machine.apply(reader, { resolve: () => {} });
      executor.applied(++applied);
    }
  };
  const endEntry = () => {
    log.push(batch.take(clock.nowMs, logIndex(0)));
    executor.endEntry(logIndex(applied + log.length));
  };
  /** Executes a transaction in an entry of its own. */
  const run = (work: typeof current, fields: Partial<Call> = {}) => {
    const request = { kind: "call", stamp: NO_SESSION, ...fields } as Call;
    while (!executor.beginEntry(clock.nowMs, clock.nowMs)) apply(1);
    current = work;
    const response = executor.execute(shardId(1), request, request.stamp, batch);
    endEntry();
    return response;
  };
  /** Logs the deletion of some expired keys. */
  const expire = () => {
    executor.beginEntry(clock.nowMs, clock.nowMs);
    executor.expire(executor.takeDueKeys(clock.nowMs), batch);
    endEntry();
  };
  return { expire, machine, engine, buffer, events, executor, log, clock, apply, run };
}

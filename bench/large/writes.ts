/** Pipelines of writes: the data that other parts read, a bulk load, and the load while nodes join. */
import { randomBytes } from "node:crypto";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { RedisClient } from "bun";
import { connect } from "../../src/client/client.ts";
import { eventually } from "../../test/support/eventually.ts";
import { freePorts } from "../../test/support/free-port.ts";
import { MIB } from "../collections/bench-node.ts";
import { type Figures, type Run, Store, WAIT_MS_MAX } from "./store.ts";

const VALUE_BYTES = 1000;
const PIPELINES = 8;
const PIPELINE_WRITES = 100;
const RETRY_MS = 10;
/** While nodes join, one client pauses this long after each pipeline. */
const JOIN_PAUSE_MS = 20;
/**
 * A prime. Its multiples visit all keys in a scattered order, because sorted keys would need no compaction.
 */
const STRIDE = 15_485_863;
/** Much larger than a block of a table, so that compression finds no repetitions. */
const POOL = randomBytes(16 * MIB);

type Write = (client: RedisClient, index: number) => Promise<unknown>;

/** The name that redis-benchmark makes of `prefix:__rand_int__`. */
export const keyAt = (prefix: string, index: number): string =>
  `${prefix}:${String(index).padStart(12, "0")}`;
/** The number of hashes that are loaded in addition to `keys` strings. Each has one field. */
export const hashesFor = (keys: number): number => Math.ceil(keys / 5);

export function valueAt(index: number): Uint8Array {
  const at = (index * VALUE_BYTES) % (POOL.length - VALUE_BYTES);
  return POOL.subarray(at, at + VALUE_BYTES);
}

const setString: Write = (client, index) => client.set(keyAt("key", index), valueAt(index));
const setHash: Write = (client, index) => client.hset(keyAt("hash", index), "field", valueAt(index));

/** Starts the store with its strings and hashes, which it loads unless an earlier run has kept them. */
export async function startFilled(store: Store, run: Run): Promise<void> {
  const marker = join(store.directory, "filled");
  if (!existsSync(marker)) {
    await store.start();
    await load(store, run, setHash, hashesFor(run.keys));
    await load(store, run, setString, run.keys);
    await store.settle();
    // After a restart, the caches and the peak memory are the same as with kept data.
    await store.stop();
    writeFileSync(marker, "");
  }
  await store.start();
  await store.settle();
}

export async function fill(run: Run): Promise<Figures> {
  await using store = new Store(run, run.keep);
  await startFilled(store, run);
  return { strings: run.keys, hashes: hashesFor(run.keys) };
}

export async function measureLoad(run: Run): Promise<Figures> {
  const figures: Record<string, number> = {};
  for (const nodes of run.subject === "kvrocks" ? [1] : [1, 3]) {
    await using store = new Store(run);
    await store.start(nodes);
    const loaded = await load(store, run, setString, Math.round((run.keys * 4) / 3));
    for (const [row, value] of Object.entries({ ...loaded, ...store.peakMemory() }))
      figures[`${nodes === 1 ? "one node" : "three nodes"}: ${row}`] = value;
  }
  return figures;
}

export async function measureJoin(run: Run): Promise<Figures> {
  await using store = new Store(run);
  await store.start();
  await load(store, run, setString, run.keys);
  await store.settle();
  let seconds: number | undefined;
  const startMs = performance.now();
  const joined = joinTwoNodes(store).finally(() => {
    seconds = (performance.now() - startMs) / 1000;
  });
  function* untilJoined(): Generator<number> {
    for (let i = 0; seconds === undefined; i++) yield (i * STRIDE) % run.keys;
  }
  run.tell("two nodes join");
  const [written] = await Promise.all([
    sendPipelines(store, setString, untilJoined(), 1, JOIN_PAUSE_MS),
    joined,
  ]);
  return { "until all groups have three voters, s": seconds!, ...written, ...store.peakMemory() };
}

async function joinTwoNodes(store: Store): Promise<void> {
  const founder = `127.0.0.1:${store.ports[0]}`;
  await Promise.all(freePorts(2).map((port) => store.startNode(port, ["--join", founder])));
  const client = await connect({ addresses: [founder] });
  const isComplete = async (): Promise<boolean> => {
    const { moves, nodes } = await client.status();
    const hasAllVoters = nodes.every(({ status }) =>
      status?.shards.every(({ voters, outgoing }) => voters.length === 3 && outgoing.length === 0),
    );
    return moves.length === 0 && hasAllVoters;
  };
  await eventually("all groups have three voters", isComplete, {
    deadlineMs: WAIT_MS_MAX,
    intervalMs: 500,
  }).finally(() => client.close());
}

/** Writes each of `count` keys once, as fast as the store accepts them. */
function load(store: Store, { tell }: Run, write: Write, count: number): Promise<Figures> {
  function* indexes(): Generator<number> {
    for (let i = 0; i < count; i++) {
      if (i % 100_000 === 0) tell(`loading key ${i} of ${count}`);
      yield (i * STRIDE) % count;
    }
  }
  return sendPipelines(store, write, indexes(), PIPELINES, 0);
}

/**
 * A refused write is counted, and sent again in the client's next pipeline. Rejects after any other error.
 */
async function sendPipelines(
  store: Store,
  write: Write,
  indexes: Generator<number>,
  clients: number,
  pauseMs: number,
): Promise<Figures> {
  const startMs = performance.now();
  let [sent, refused, waitMsMax] = [0, 0, 0];
  const loop = async (clientIndex: number): Promise<void> => {
    using client = store.connect(clientIndex);
    await client.connect();
    for (let batch: number[] = []; ; ) {
      while (batch.length < PIPELINE_WRITES) {
        const { done, value } = indexes.next();
        if (done) break;
        batch.push(value);
      }
      if (batch.length === 0) return;
      const sentMs = performance.now();
      const replies = await Promise.allSettled(batch.map((index) => write(client, index)));
      waitMsMax = Math.max(waitMsMax, performance.now() - sentMs);
      for (const reply of replies)
        if (reply.status === "rejected" && !isRefusal(reply.reason)) throw reply.reason;
      sent += batch.length;
      batch = batch.filter((_, i) => replies[i]!.status === "rejected");
      refused += batch.length;
      await Bun.sleep(batch.length > 0 ? pauseMs + RETRY_MS : pauseMs);
    }
  };
  await Promise.all(Array.from({ length: clients }, (_, i) => loop(i)));
  return {
    "refused writes": refused,
    "refused writes, %": (100 * refused) / sent,
    "acknowledged writes a second": ((sent - refused) * 1000) / (performance.now() - startMs),
    [`longest wait of a pipeline of ${PIPELINE_WRITES}, ms`]: waitMsMax,
  };
}

function isRefusal({ message }: Error): boolean {
  return /^(TRYAGAIN|TIMEOUT|CLUSTERDOWN)\b/.test(message);
}

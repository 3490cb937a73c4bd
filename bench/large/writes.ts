/** Pipelines of writes: the data that other parts read, a bulk load, and the load while nodes join. */
import type { RedisClient } from "bun";
import { temporaryDirectory } from "../harness/cleanup.ts";
import type { Nodes } from "../harness/nodes.ts";
import { tell } from "../harness/output.ts";
import { redisClient, type Servers } from "../harness/servers.ts";
import { untilCompacted, untilReplicated } from "../harness/settling.ts";
import { concurrently, timeMs } from "../harness/timing.ts";
import { valueAt } from "../load/payloads.ts";
import { numbered } from "../load/redis-load.ts";
import { type Figures, peakMemory, type Run, startSettled, startStore } from "./store.ts";

const PIPELINES = 8;
const PIPELINE_WRITES = 100;
const RETRY_MS = 10;
/** While nodes join, one client pauses this long after each pipeline. */
const JOIN_PAUSE_MS = 20;
/**
 * A prime. Its multiples visit all keys in a scattered order, because sorted keys would need no compaction.
 */
const STRIDE = 15_485_863;

type Write = (client: RedisClient, index: number) => Promise<unknown>;

/** The number of hashes that are loaded in addition to `keys` strings. Each has one field. */
export const hashesFor = (keys: number): number => Math.ceil(keys / 5);

function setString({ valueBytes }: Run): Write {
  return (client, index) => client.set(numbered("key:", index), valueAt(index, valueBytes));
}

function setHash({ valueBytes }: Run): Write {
  // Bun's `hset` would decode the value as UTF-8, which lengthens it. `send` passes bytes on, despite its
  // type.
  return (client, index) =>
    client.send("HSET", [numbered("hash:", index), "field", valueAt(index, valueBytes) as unknown as string]);
}

/** Loads the strings and hashes into an empty directory, and stops the store. */
export async function fill(run: Run, isSorted: boolean): Promise<void> {
  await using store = await startStore(run);
  const stride = isSorted ? 1 : STRIDE;
  await load(store, setHash(run), hashesFor(run.keys), stride);
  await load(store, setString(run), run.keys, stride);
  await untilCompacted(store);
}

export async function measureLoad(run: Run): Promise<Figures> {
  const figures: Record<string, number> = {};
  for (const nodes of run.subject === "kvrocks" ? [1] : [1, 3]) {
    using directory = temporaryDirectory(run.directory);
    await using store = await startStore({ ...run, directory: directory.path }, nodes);
    const loaded = await load(store, setString(run), Math.round((run.keys * 4) / 3));
    for (const [row, value] of Object.entries({ ...loaded, ...peakMemory(store) }))
      figures[`${nodes === 1 ? "one node" : "three nodes"}: ${row}`] = value;
  }
  return figures;
}

export async function measureJoin(run: Run): Promise<Figures> {
  await using store = (await startSettled(run)) as Nodes;
  const joined = timeMs(() => concurrently(2, () => store.join()).then(() => untilReplicated(store)));
  function* untilJoined(): Generator<number> {
    for (let i = 0; Bun.peek.status(joined) === "pending"; i++) yield (i * STRIDE) % run.keys;
  }
  tell("two nodes join");
  const [written, joinMs] = await Promise.all([
    sendPipelines(store, setString(run), untilJoined(), 1, JOIN_PAUSE_MS),
    joined,
  ]);
  return { "until all groups have three voters, s": joinMs / 1000, ...written, ...peakMemory(store) };
}

/** Writes each of `count` keys once, as fast as the store accepts them. */
function load(store: Servers, write: Write, count: number, stride = STRIDE): Promise<Figures> {
  function* indexes(): Generator<number> {
    for (let i = 0; i < count; i++) {
      if (i % 100_000 === 0) tell(`loading key ${i} of ${count}`);
      yield (i * stride) % count;
    }
  }
  return sendPipelines(store, write, indexes(), PIPELINES, 0);
}

/**
 * A refused write is counted, and sent again in the client's next pipeline. Rejects after any other error.
 */
async function sendPipelines(
  store: Servers,
  write: Write,
  indexes: Generator<number>,
  clients: number,
  pauseMs: number,
): Promise<Figures> {
  const startMs = performance.now();
  let [sent, refused, waitMsMax] = [0, 0, 0];
  const loop = async (clientIndex: number): Promise<void> => {
    using client = redisClient(store.ports[clientIndex % store.ports.length]!);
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
  await concurrently(clients, loop);
  return {
    "refused writes": refused,
    "refused writes, %": (100 * refused) / sent,
    "acknowledged writes a second": ((sent - refused) * 1000) / (performance.now() - startMs),
    [`longest wait of a pipeline of ${PIPELINE_WRITES}, ms`]: waitMsMax,
  };
}

function isRefusal({ message }: Error): boolean {
  return /^(LOADING|TRYAGAIN|TIMEOUT|CLUSTERDOWN)\b/.test(message);
}

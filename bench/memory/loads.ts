/** The ways in which clients can make a node use memory. */

import type { StepLimits } from "../../protocol/step-limits.ts";
import type { Client } from "../../src/client/client.ts";
import { concatBytes } from "../../src/lib/bytes.ts";
import { createLeaderless, LEADERLESS } from "../load/leaderless-keyspace.ts";
import {
  type CountingClient,
  command,
  commandOf,
  type Outcome,
  type PROTOCOLS,
  type Protocol,
} from "./crowd.ts";
import { LARGE_STEPS } from "./large-steps.ts";

const MB = 1_000_000;
export const LARGE_VALUE = new Uint8Array(8 * MB).fill(120);
export const MEDIUM_VALUE = LARGE_VALUE.subarray(0, MB / 10);
export const MEDIUM_KEYS = Array.from({ length: 300 }, (_, i) => `medium:${i}`);
/** How long the clients of some loads wait before they read or leave. */
const STALL_MS = 2000;

export interface Crowd {
  readonly clients: readonly CountingClient[];
  readonly protocol: Protocol;
  readonly admin: Client;
  readonly limits: StepLimits;
  /** One more Redis client. */
  readonly other: CountingClient;
  /** Freezes a node that neither leads nor has the clients. Does nothing on a single node. */
  pauseThirdNode(): void;
}

export interface Load {
  readonly protocols: readonly (keyof typeof PROTOCOLS)[];
  /** Whether the clients do their part, so that each must get its reply. */
  readonly isNormal?: true;
  /** The number of Raft groups, if there are several. */
  readonly groups?: number;
  run(crowd: Crowd): Promise<readonly Outcome[]>;
}

const ALL = ["Redis", "binary", "HTTP"] as const;
const REDIS = ["Redis"] as const;

export const LOADS: Readonly<Record<string, Load>> = {
  "large reads": {
    protocols: ALL,
    isNormal: true,
    run: ({ clients, protocol }) => late(clients, protocol.get("large"), LARGE_VALUE.length),
  },
  "large writes": { protocols: ALL, isNormal: true, run: writeLarge },
  "large writes, paused node": {
    protocols: REDIS,
    isNormal: true,
    run: (crowd) => {
      crowd.pauseThirdNode();
      return writeLarge(crowd);
    },
  },
  "large writes, leaderless": {
    protocols: REDIS,
    isNormal: true,
    run: async (crowd) => {
      await createLeaderless(crowd.admin);
      for (const client of crowd.clients) await client.ask(command("SELECT", LEADERLESS));
      return writeLarge(crowd);
    },
  },
  "large steps in several groups": {
    protocols: REDIS,
    isNormal: true,
    groups: 8,
    run: async ({ clients, limits }) => {
      const kinds = Object.values(LARGE_STEPS);
      const senders = clients.slice(0, 2 * kinds.length);
      const steps = await Array.fromAsync(senders, (client, i) =>
        kinds[i % kinds.length]!(client, `${i}`, limits),
      );
      return Promise.all(steps.map(({ request, replyBytes }, i) => senders[i]!.ask(request, replyBytes)));
    },
  },
  "reads of the largest value": {
    protocols: ALL,
    isNormal: true,
    run: async ({ clients, protocol, admin, limits }) => {
      await admin.put("largest", new Uint8Array(limits.bulkBytesMax));
      return late(clients.slice(0, 40), protocol.get("largest"), limits.bulkBytesMax);
    },
  },
  "a million arguments": {
    protocols: REDIS,
    run: async ({ other }) => [await other.ask(commandOf(["RPUSH", "list", ...names("", 1_000_000)]))],
  },
  "unread pipelines": {
    protocols: ALL,
    isNormal: true,
    run: ({ clients, protocol }) =>
      late(clients, concatBytes(MEDIUM_KEYS.slice(0, 80).map(protocol.get)), 80 * MEDIUM_VALUE.length),
  },
  "unfinished requests": {
    protocols: ALL,
    run: async ({ clients, protocol }) => {
      const bytes = protocol.put("k", LARGE_VALUE).subarray(0, 7 * MB);
      for (const client of clients) void client.ask(bytes);
      await Bun.sleep(STALL_MS);
      return [];
    },
  },
  "deep pipelines": {
    protocols: REDIS,
    isNormal: true,
    run: ({ clients }) => {
      const bytes = concatBytes(names("k", 2000).map((key) => command("SET", key, "v".repeat(200))));
      return Promise.all(clients.map((client) => client.ask(bytes, 2000 * "+OK\r\n".length)));
    },
  },
  "large MGET": {
    protocols: REDIS,
    isNormal: true,
    run: ({ clients }) =>
      late(clients, commandOf(["MGET", ...MEDIUM_KEYS.slice(0, 150)]), 150 * MEDIUM_VALUE.length),
  },
  "long lists": {
    protocols: REDIS,
    isNormal: true,
    run: async ({ clients, other }) => {
      await other.ask(commandOf(["RPUSH", "list", ...Array<Uint8Array>(80).fill(MEDIUM_VALUE)]));
      return late(clients, command("LRANGE", "list", "0", "-1"), 80 * MEDIUM_VALUE.length);
    },
  },
  "large replies of scripts": {
    protocols: REDIS,
    isNormal: true,
    run: ({ clients }) => {
      const bytes = command("EVAL", "return string.rep('x', 500000)", "1", "k");
      return Promise.all(clients.map((client) => client.ask(bytes, MB / 2)));
    },
  },
  "a script that drops large values": {
    protocols: REDIS,
    isNormal: true,
    run: async ({ other }) => {
      const script = "for i = 1, 20 do redis.call('MGET', KEYS[1], KEYS[1]) end";
      return [await other.ask(command("EVAL", script, "1", "large"))];
    },
  },
  "large aggregations": {
    protocols: REDIS,
    isNormal: true,
    run: (crowd) => search(crowd, "FT.AGGREGATE big * GROUPBY 1 @n REDUCE TOLIST 1 @n", 2 * MB),
  },
  "large searches": {
    protocols: REDIS,
    run: (crowd) => search(crowd, "FT.SEARCH big * LIMIT 0 30000", 45 * MB),
  },
  "stalled subscribers, large messages": { protocols: REDIS, run: (crowd) => publish(crowd, 28, MB) },
  "stalled subscribers, small messages": { protocols: REDIS, run: (crowd) => publish(crowd, 1000, 10_000) },
  "open transactions": {
    protocols: REDIS,
    run: ({ clients }) => {
      const bytes = concatBytes([command("MULTI"), ...names("k", 10_000).map((k) => command("SET", k, "v"))]);
      return Promise.all(clients.map((client) => client.ask(bytes, 10_000 * "+QUEUED\r\n".length)));
    },
  },
  subscriptions: { protocols: REDIS, run: ({ clients }) => withOwnNames(clients, "SUBSCRIBE") },
  "watched keys": { protocols: REDIS, run: ({ clients }) => withOwnNames(clients, "WATCH") },
  "tracked keys": {
    protocols: REDIS,
    isNormal: true,
    run: async ({ clients }) => {
      for (const client of clients) {
        await client.ask(command("HELLO", "3"));
        await client.ask(command("CLIENT", "TRACKING", "ON"));
      }
      return withOwnNames(clients, "EXISTS");
    },
  },
};

/** The clients send their requests at once, and begin to read after a while. */
async function late(
  clients: readonly CountingClient[],
  bytes: Uint8Array,
  replyBytes: number,
): Promise<Outcome[]> {
  for (const client of clients) client.socket.pause();
  const outcomes = clients.map((client) => client.ask(bytes, replyBytes));
  await Bun.sleep(STALL_MS);
  for (const client of clients) client.socket.resume();
  return Promise.all(outcomes);
}

/** One in ten clients writes 8 MB, and the others write 1 MB twice. */
function writeLarge({ clients, protocol }: Crowd): Promise<Outcome[]> {
  const [large, medium] = [protocol.put("a", LARGE_VALUE), protocol.put("b", LARGE_VALUE.subarray(0, MB))];
  const write = async (client: CountingClient, i: number): Promise<Outcome> => {
    if (i % 10 === 0) return client.ask(large);
    const first = await client.ask(medium);
    return first === "answered" ? client.ask(medium) : first;
  };
  return Promise.all(clients.map(write));
}

/** Eight clients search 60,000 vectors, whose index does not fit into a node with 512 MiB. */
async function search({ clients, other }: Crowd, line: string, replyBytes: number): Promise<Outcome[]> {
  const schema = "n NUMERIC v VECTOR FLAT 6 TYPE FLOAT16 DIM 768 DISTANCE_METRIC L2";
  await other.ask(commandOf(`FT.CREATE big PREFIX 1 big: SCHEMA ${schema}`.split(" ")));
  for (let batch = 1; batch <= 300; batch++) {
    const writes = names(`big:${batch}`, 200).map((key, at) =>
      command("HSET", key, "n", `${200 * batch + at}`, "v", LARGE_VALUE.subarray(0, 2 * 768)),
    );
    await other.ask(concatBytes(writes), writes.length * ":2\r\n".length);
  }
  return Promise.all(clients.slice(0, 8).map((client) => client.ask(commandOf(line.split(" ")), replyBytes)));
}

async function publish({ clients, other }: Crowd, count: number, bytes: number): Promise<Outcome[]> {
  for (const client of clients) {
    await client.ask(command("SUBSCRIBE", "news"));
    client.socket.pause();
  }
  const message = command("PUBLISH", "news", LARGE_VALUE.subarray(0, bytes));
  const outcomes: Outcome[] = [];
  for (let i = 0; i < count; i++) outcomes.push(await other.ask(message));
  return outcomes;
}

async function withOwnNames(clients: readonly CountingClient[], name: string): Promise<Outcome[]> {
  const outcomes: Promise<Outcome>[] = [];
  for (const [i, client] of clients.entries())
    outcomes.push(client.ask(commandOf([name, ...names(`client:${i}:name`, 5000)])));
  return Promise.all(outcomes);
}

function names(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}:${i}`);
}

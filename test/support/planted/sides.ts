/** The source or the target of a copy: a server or a node, which commands reach through a relay. */
import { bunTransport } from "../../../src/env/bun-transport.ts";
import type { Transport } from "../../../src/env/env.ts";
import type { Random } from "../../../src/lib/prng.ts";
import { freePorts } from "../free-port.ts";
import { startMemoryNodes } from "../server/memory-node.ts";
import { DEADLINE_MS, LIBRARY, run, startPeer, usualPeer } from "../server/redis-peers.ts";
import { RespClient, type Word } from "../server/resp-client.ts";
import { DATABASES } from "./contents.ts";
import { Relay } from "./relay.ts";

export const USER = "mover";
export const PASSWORD = "secret";
/** Every command can copy the keys that begin with `data:`, unless a fault concerns one of them. */
export const ALLOWED_KEYS = ["~data:*", "~flotilla:*"];

export interface Side extends AsyncDisposable {
  /** The server's own port. */
  readonly port: number;
  /** The address of the relay. */
  readonly address: string;
  readonly relay: Relay;
  /** A connection without the relay. Each use selects its database. */
  readonly client: RespClient;
}

export interface Place {
  readonly database: number | string;
  readonly key: string;
}

export async function startRedis(...options: string[]): Promise<Side> {
  const user = ["--user", USER, "on", `>${PASSWORD}`, "~*", "&*", "+@all"];
  const peer = await startPeer(usualPeer!, "--databases", `${DATABASES}`, ...user, ...options);
  return sideOf(freePorts(1)[0]!, peer.port, () => peer[Symbol.asyncDispose]());
}

/** The node has two groups. It tells clients the port of the relay as its own. */
export async function startNode(): Promise<Side> {
  const [port] = freePorts(1) as [number];
  const sockets = bunTransport();
  const transport: Transport = {
    ...sockets,
    listen: (host, _, listener) => sockets.listen(host, port, listener),
  };
  const [started] = await startMemoryNodes(1, { shards: 4, groups: 2, transport });
  return sideOf(started!.port, port, () => started!.node.stop());
}

async function sideOf(relayPort: number, port: number, stop: () => PromiseLike<unknown>): Promise<Side> {
  const relay = await Relay.listen(relayPort, port);
  const client = await RespClient.connect(port);
  return {
    port,
    address: `127.0.0.1:${relayPort}`,
    relay,
    client,
    [Symbol.asyncDispose]: async () => {
      client[Symbol.dispose]();
      relay[Symbol.dispose]();
      await stop();
    },
  };
}

/** Replaces the key by a string. Resolves to the reply, which may be an error. */
export async function write({ client }: Side, { database, key }: Place, value: string): Promise<string> {
  const replies = await client.pipeline([
    ["SELECT", `${database}`],
    ["SET", key, value],
  ]);
  return replies[1]!;
}

export interface Data {
  readonly places: readonly Place[];
  /** One of the databases 1 to 15 that has no keys. */
  readonly emptyDatabase: number;
  fill(side: Side): Promise<unknown>;
}

/** A function library, and keys of each type of Redis in database 0 and in one other. Some keys expire. */
export function randomData(random: Random): Data {
  const words = (count: number): string[] => Array.from({ length: count }, () => `w${random.below(1e6)}`);
  const some = (): string[] => words(1 + random.below(5));
  const makers: readonly ((key: string) => Word[][])[] = [
    (key) => [["SET", key, Uint8Array.from(words(20), () => random.below(256))]],
    (key) => [["RPUSH", key, ...some()]],
    (key) => [["SADD", key, ...some()]],
    (key) => [["HSET", key, ...words(2 + 2 * random.below(4))]],
    (key) => [["ZADD", key, ...some().flatMap((member) => [`${random.below(100) / 2}`, member])]],
    (key) => [
      ...some().map((text, at) => ["XADD", key, `${at + 1}-0`, "f", text]),
      ["XGROUP", "CREATE", key, "workers", "0"],
      ["XREADGROUP", "GROUP", "workers", "ann", "COUNT", "1", "STREAMS", key, ">"],
    ],
  ];
  const other = 1 + random.below(15);
  const places: Place[] = [];
  const commands: Word[][] = [["FUNCTION", "LOAD", LIBRARY]];
  for (const database of [other, 0]) {
    commands.push(["SELECT", `${database}`]);
    for (const make of [...makers, ...makers]) {
      const key = `data:${places.length}:${words(1)}`;
      places.push({ database, key });
      commands.push(...make(key));
      if (random.below(3) === 0) commands.push(["PEXPIREAT", key, `${DEADLINE_MS + random.below(1000)}`]);
    }
  }
  const emptyDatabase = 1 + ((other + random.below(14)) % 15);
  return { places, emptyDatabase, fill: ({ client }) => run(client, commands) };
}

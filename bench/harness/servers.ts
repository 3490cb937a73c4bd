/** What the servers of all stores have in common. They listen on free loopback ports. */
import { RedisClient } from "bun";
import type { Login } from "./credentials.ts";

/** One or several processes that serve together. Disposing of them kills them and removes their data. */
export interface Servers extends AsyncDisposable {
  readonly ports: readonly number[];
  /** In the order of `ports`. */
  readonly processes: readonly ServerProcess[];
  /** Holds the data of all processes. */
  readonly directory: string;
  readonly access: Access;
  /** The leader or primary. With several Raft groups, the node that leads the most shards. */
  leader(): Promise<ServerProcess>;
}

export interface ServerProcess {
  readonly pid: number;
  readonly port: number;
  /** Sends SIGKILL at once, and resolves when the process has ended. */
  kill(): Promise<unknown>;
  /** Starts the process with its existing data. */
  start(): Promise<void>;
  /** Freezes the process. Its connections stay open. */
  pause(): void;
  resume(): void;
}

/** How the Redis clients of a load use the servers. */
export interface Access {
  readonly tls?: { readonly ca: string } | undefined;
  readonly login?: Login | undefined;
  readonly database?: number | undefined;
  /** Follows each write or pipeline of writes, and ends with `WAITAOF`. */
  readonly afterWrites?: readonly Words[] | undefined;
}

export type Words = readonly [name: string, ...args: string[]];

/** The client does not reconnect, so a closed connection shows as failed commands. */
export function redisClient(
  port: number,
  { tls, login, database = 0 }: Access = {},
): RedisClient & Disposable {
  const credentials = login === undefined ? "" : `${login.user}:${login.password}@`;
  const url = `redis://${credentials}127.0.0.1:${port}/${database}`;
  const client = new RedisClient(url, { autoReconnect: false, tls: tls ?? false });
  return Object.assign(client, { [Symbol.dispose]: () => client.close() });
}

/** Sends one command on a new connection. */
export async function callRedis<Reply>(
  port: number,
  [name, ...args]: Words,
  access?: Access,
): Promise<Reply> {
  using client = redisClient(port, access);
  return await client.send(name, args);
}

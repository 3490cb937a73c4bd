/**
 * The load generator for Redis' protocol, which all stores share. It competes with the servers for the cores,
 * so it encodes a pipeline once, changes only the digits of its keys, and does not decode the replies. Unlike
 * redis-benchmark, it can follow writes with `WAITAOF`, and run for a given time.
 */
import { encodeCommands } from "../../protocol/resp/single-command.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { closedLoop, type Loop, type Sample } from "../harness/meter.ts";
import { WAIT_AND_WAITAOF, WAITAOF } from "../harness/peers.ts";
import type { Servers, Words } from "../harness/servers.ts";
import { concurrently } from "../harness/timing.ts";
import { LoadSocket } from "./load-socket.ts";
import { ReplyCounter } from "./reply-counter.ts";

export const REDIS_CLIENTS = 50;
/** In a command, this becomes a random number below `keys`, as `numbered` writes it. */
export const ANY_KEY = "__rand_key__";
/** In a command, this becomes a random number that rarely repeats. */
export const ANY_NUMBER = "__rand_int__";

const DIGITS = ANY_KEY.length;
const RETRY_MS = 10;
const FILL_PIPELINE = 20;
const DRAWN_REQUESTS = 16;

export type RawCommand = readonly (string | Uint8Array)[];

/** Each client draws a few requests of several commands, and sends them in turn. Each is one operation. */
export interface DrawnRequests {
  drawRequest(): readonly RawCommand[];
}

export interface RedisLoad extends Partial<Loop> {
  /** A function is called for each request, which costs the generator more CPU time. */
  readonly command: RawCommand | (() => RawCommand) | DrawnRequests;
  readonly seconds: number;
  readonly keys?: number;
  readonly pipeline?: number;
  readonly isRead?: boolean;
  /** Each of these ports gets `clients` connections. Default: that of the leader. */
  readonly ports?: readonly number[];
}

export interface Pipeline {
  readonly bytes: Buffer;
  readonly replies: number;
  readonly endsWithWaitaof: boolean;
}

/** Measures a closed loop of clients. Rejects if a command fails or finds no value. */
export async function loadRedis(servers: Servers, load: RedisLoad): Promise<Sample> {
  const { command, keys = 1, clients = REDIS_CLIENTS, pipeline = 1 } = load;
  const afterWrites = load.isRead ? undefined : servers.access.afterWrites;
  using stack = new DisposableStack();
  const connect = async (port?: number): Promise<LoadSocket[]> =>
    stack.use(await connectClients(servers, clients, port));
  const sockets = (await Promise.all(load.ports?.map(connect) ?? [connect()])).flat();
  const sources = sockets.map((): (() => Pipeline) => {
    if (typeof command === "function")
      return () => pipelineOf(Array.from({ length: pipeline }, command), afterWrites);
    if (!("drawRequest" in command))
      return randomized(pipelineOf(Array(pipeline).fill(command), afterWrites), keys);
    const drawn = Array.from({ length: DRAWN_REQUESTS }, () =>
      randomized(pipelineOf(command.drawRequest(), afterWrites), keys),
    );
    let sent = 0;
    return () => drawn[sent++ % DRAWN_REQUESTS]!();
  });
  // Without further writes, the last WAITAOF can take a second.
  const loop = { ...load, clients: sockets.length, ignoresStragglers: afterWrites === WAITAOF };
  return await closedLoop(servers, loop, async (client) => {
    await sendPipeline(sockets[client]!, sources[client]!());
    return pipeline;
  });
}

/** Sends the command of each index below `count` once, as fast as possible. */
export async function fillRedis(
  servers: Servers,
  count: number,
  commandAt: (index: number) => RawCommand,
): Promise<void> {
  using sockets = await connectClients(servers, Math.min(REDIS_CLIENTS, Math.ceil(count / FILL_PIPELINE)));
  const afterWrites = servers.access.afterWrites && WAIT_AND_WAITAOF;
  let next = 0;
  await concurrently(sockets.length, async (client) => {
    while (next < count) {
      const commands = Array.from({ length: Math.min(FILL_PIPELINE, count - next) }, () => commandAt(next++));
      await sendPipeline(sockets[client]!, pipelineOf(commands, afterWrites));
    }
  });
}

export function numbered(prefix: string, index: number): string {
  return prefix + String(index).padStart(DIGITS, "0");
}

/** Opens connections that have logged in and selected their database. The default port is the leader's. */
export async function connectClients(
  servers: Servers,
  count: number,
  port?: number,
): Promise<LoadSocket[] & Disposable> {
  const { tls, login, database } = servers.access;
  const target = port ?? (await servers.leader()).port;
  const greeting = [login ? ["AUTH", login.user, login.password] : ["PING"]];
  if (database) greeting.push(["SELECT", String(database)]);
  const stack = new DisposableStack();
  const sockets: LoadSocket[] = [];
  while (sockets.length < count) {
    sockets.push(stack.use(await LoadSocket.connect(target, tls)));
    await sendPipeline(sockets.at(-1)!, pipelineOf(greeting));
  }
  return Object.assign(sockets, { [Symbol.dispose]: () => stack.dispose() });
}

export function pipelineOf(commands: readonly RawCommand[], afterWrites: readonly Words[] = []): Pipeline {
  const all = [...commands, ...afterWrites].map((words) =>
    words.map((word) => (typeof word === "string" ? utf8(word) : word)),
  );
  return {
    bytes: Buffer.from(encodeCommands(all)),
    replies: all.length,
    endsWithWaitaof: afterWrites.length > 0,
  };
}

/**
 * Repeats the pipeline while a node refuses it because its compactions lag. That wait is part of the result.
 */
export async function sendPipeline(socket: LoadSocket, pipeline: Pipeline): Promise<void> {
  const replies = new ReplyCounter(pipeline.replies);
  await socket.ask(pipeline.bytes, replies.read);
  if (/^(LOADING|TRYAGAIN|TIMEOUT this command has not run)/.test(replies.problem ?? ""))
    return Bun.sleep(RETRY_MS).then(() => sendPipeline(socket, pipeline));
  if (replies.problem !== undefined) throw new Error(replies.problem);
  if (pipeline.endsWithWaitaof && replies.trailingPositives < 2)
    throw new Error("WAITAOF returned before the primary and a replica had synced");
}

/** Returns a function that writes new numbers over the placeholders of `pipeline`. */
function randomized(pipeline: Pipeline, keys: number): () => Pipeline {
  const { bytes } = pipeline;
  const matches = bytes.toString("latin1").matchAll(new RegExp(`${ANY_KEY}|${ANY_NUMBER}`, "g"));
  const places = Array.from(matches, (match) => ({
    at: match.index,
    bound: match[0] === ANY_KEY ? keys : 1e9,
  }));
  return () => {
    for (const { at, bound } of places) {
      let rest = (Math.random() * bound) | 0;
      for (let digit = DIGITS - 1; digit >= 0; digit--, rest = (rest / 10) | 0)
        bytes[at + digit] = 0x30 + (rest % 10);
    }
    return pipeline;
  };
}

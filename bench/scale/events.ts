/**
 * The work of a node's main thread, as countable events. Real nodes and the model count them with this same
 * code: real nodes to find the price of each event, and the model to charge it.
 *
 * The product has no counters for this purpose. Its `Env` and some of its methods are wrapped from outside.
 */
import { RespReader } from "../../protocol/resp/resp.ts";
import { CoordinatorBatch } from "../../src/coordinator/batch.ts";
import { Coordinator } from "../../src/coordinator/coordinator.ts";
import type { Connection, ConnectionHandler, Env, FileHandle } from "../../src/env/env.ts";
import { OutgoingPeer } from "../../src/peers/outgoing-peer.ts";
import { Leadership } from "../../src/raft/leadership.ts";
import { LuaInterpreter } from "../../src/redis/lua/interpreter.ts";
import { RedisRunner } from "../../src/redis/runner/runner.ts";
import { AppliedState } from "../../src/replica/applied-state.ts";
import { Participant } from "../../src/replica/locks/participant.ts";
import { ReadPath } from "../../src/replica/read/read-path.ts";
import { Replica } from "../../src/replica/replica.ts";
import { GroupData } from "../../src/replica/state/group-data.ts";
import { WriteTransaction } from "../../src/replica/write/write-transaction.ts";

export const EVENTS = {
  socketRead: "a read from a socket",
  socketWrite: "a write to a socket",
  sync: "a write and sync of the log",
  message: "a Raft message is sent",
  entry: "a leader proposes a log entry",
  appliedEntry: "a replica applies a log entry",
  command: "a Redis command is parsed and answered",
  forward: "a request is sent to another node",
  read: "a leader executes a read",
  write: "a leader executes a write",
  step: "a Redis command, transaction or script runs",
  script: "a Lua script runs",
  collectionWrite: "a command changes a collection",
  mutation: "a replica applies a change of a key or page",
  coordinatedStep: "the coordinator accepts a step",
  batch: "the coordinator runs a batch",
  lockedKey: "a group locks a key for the coordinator",
} as const;

export type EventName = keyof typeof EVENTS;
export const EVENT_NAMES = Object.keys(EVENTS) as readonly EventName[];
export type PerEvent = Record<EventName, number>;
export type Count = (event: EventName, times?: number) => void;

export function perEvent(value: (event: EventName) => number): PerEvent {
  return Object.fromEntries(EVENT_NAMES.map((event) => [event, value(event)])) as PerEvent;
}

/** Counts the events inside the product, for all nodes of this process, until the result is disposed of. */
export function countCalls(count: Count): Disposable {
  const wrappers = new DisposableStack();
  const before = <Name extends string, Target extends Record<Name, (...args: never[]) => unknown>>(
    target: Target,
    name: Name,
    observe: (...args: Parameters<Target[Name]>) => void,
  ): void => {
    const method = target[name];
    target[name] = function (this: Target, ...args: Parameters<Target[Name]>): unknown {
      observe(...args);
      return method.apply(this, args);
    } as Target[Name];
    wrappers.defer(() => {
      target[name] = method;
    });
  };
  before(OutgoingPeer.prototype, "send", () => count("message"));
  before(OutgoingPeer.prototype, "forward", () => count("forward"));
  before(Leadership.prototype, "propose", () => count("entry"));
  before(AppliedState.prototype, "apply", () => count("appliedEntry"));
  before(ReadPath.prototype, "add", () => count("read"));
  before(Replica.prototype, "write", () => count("write"));
  before(RedisRunner.prototype, "run", () => count("step"));
  before(LuaInterpreter.prototype, "run", () => count("script"));
  before(WriteTransaction.prototype, "putCollection", () => count("collectionWrite"));
  before(WriteTransaction.prototype, "editMetadata", () => count("collectionWrite"));
  before(GroupData.prototype, "apply", () => count("mutation"));
  before(Coordinator.prototype, "execute", () => count("coordinatedStep"));
  before(CoordinatorBatch.prototype, "prepare", () => count("batch"));
  before(Participant.prototype, "lock", ({ needs }) => count("lockedKey", needs.length));

  const { next } = RespReader.prototype;
  RespReader.prototype.next = function (this: RespReader): ReturnType<typeof next> {
    const command = next.call(this);
    if (command !== undefined) count("command");
    return command;
  };
  wrappers.defer(() => {
    RespReader.prototype.next = next;
  });
  return wrappers;
}

/** Makes `env` count its system calls. */
export function countSystemCalls({ transport, fs }: Env, count: Count): void {
  const counted = (handler: ConnectionHandler): ConnectionHandler => ({
    opened(connection: Connection): void {
      const send = connection.send.bind(connection);
      connection.send = (bytes) => {
        if (bytes.length > 0) count("socketWrite");
        send(bytes);
      };
      handler.opened(connection);
    },
    received(connection: Connection, bytes: Uint8Array): void {
      count("socketRead");
      handler.received(connection, bytes);
    },
    drained: (connection) => handler.drained?.(connection),
    ended: (connection) => (handler.ended === undefined ? connection.finish() : handler.ended(connection)),
    closed: (connection, error) => handler.closed(connection, error),
  });
  const { listen, connect } = transport;
  transport.listen = (host, port, handler) => listen(host, port, counted(handler));
  transport.connect = (host, port, handler) => connect(host, port, counted(handler));

  const open = fs.open.bind(fs);
  fs.open = (path, mode): FileHandle => {
    const file = open(path, mode);
    const sync = file.sync.bind(file);
    file.sync = () => {
      count("sync");
      return sync();
    };
    return file;
  };
}

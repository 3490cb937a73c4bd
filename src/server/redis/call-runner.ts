import type { CallStore } from "../../../protocol/call-runner.ts";
import { callerOf } from "../../../protocol/caller.ts";
import { ByteWriter, CborReader } from "../../../protocol/cbor.ts";
import { nextCommand } from "../../../protocol/command-list.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { Call, ErrorResponse, Query } from "../../../protocol/messages.ts";
import { RespWriter } from "../../../protocol/resp.ts";
import type { CommandRunner } from "../../data/command-runner.ts";
import { DataError } from "../../data/errors.ts";
import { type DataRead, type DataWrite, executeRead, executeWrite } from "../../data/requests.ts";
import type { Transaction } from "../../data/transaction.ts";
import type { Clock } from "../../env/env.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { seededRandom } from "../../lib/prng.ts";
import type { Arguments } from "../../redis/arguments.ts";
import { type Command, commandIn } from "../../redis/command.ts";
import { LuaHost } from "../../redis/lua/lua-host.ts";
import { ScriptStopped } from "../../redis/lua/script.ts";
import { ScriptRunner } from "../../redis/lua/script-runner.ts";
import { ScanCursors } from "../../redis/scan-cursors.ts";
import type { Access } from "../access.ts";
import type { ServerLimits } from "../limits.ts";
import type { NodeInfo } from "../node-info.ts";
import { CallContext } from "./call-context.ts";
import { findCommand } from "./command-table.ts";
import type { ServerContext } from "./context.ts";
import { CommandTimes } from "./diagnostics/command-times.ts";
import { Settings } from "./diagnostics/settings.ts";
import type { CallHost } from "./key-access.ts";
import { Outbox } from "./outbox.ts";
import type { Subscriptions } from "./pubsub/subscriptions.ts";

export interface CallRunnerParts {
  readonly clock: Clock;
  readonly access: Access;
  readonly info: NodeInfo;
  readonly limits: ServerLimits;
  /** Those of the node's clients. */
  readonly subscriptions: Pick<Subscriptions, "receiversOf">;
}

const UNKNOWN_COMMAND = errorResponse(
  "UNSUPPORTED_VERSION",
  "the node that leads the keys runs an earlier version, which does not know a command",
);

/** Runs Redis commands next to their keys, for the shards that this node leads. */
export class RedisCallRunner implements CommandRunner {
  readonly #server: ServerContext;
  readonly #later: (() => void)[] = [];
  readonly #reader = new CborReader(new Uint8Array(0));
  readonly #output = new ByteWriter();
  readonly #writer = new RespWriter(this.#output);
  readonly #lua: LuaHost;
  readonly #scriptOutput = new ByteWriter();
  readonly #subscriptions: CallRunnerParts["subscriptions"];

  constructor(parts: CallRunnerParts) {
    this.#server = serverOfCalls(parts, (work) => void this.#later.push(work));
    this.#lua = new LuaHost(() => parts.clock.nowMs(), this.#server.random);
    this.#subscriptions = parts.subscriptions;
  }

  run(call: Call | Query, transaction: Transaction): Uint8Array | ErrorResponse {
    const store = storeOf(transaction);
    const commands = this.#read(call.commands);
    if (commands === undefined) return UNKNOWN_COMMAND;
    // An exception may have ended the previous call.
    this.#later.length = 0;
    const writer = this.#writer;
    this.#output.reset();
    writer.protocolVersion = call.protocolVersion;
    const user = callerOf(call)?.user;
    const outbox = new Outbox(this.#subscriptions);
    const host = new ScriptRunner(this.#lua, this.#scriptOutput, outbox, (output, inner) =>
      this.#contextOf(store, output, inner, user),
    );
    const context = this.#contextOf(store, writer, host, user);
    if (call.isTransaction) {
      const watched = commands[0]?.[0].name === "watch" ? commands.shift()![1] : [];
      for (let i = 1; i < watched.length; i += 2) {
        if (store.isUnchanged(watched[i]!, fromUtf8(watched[i + 1]!))) continue;
        writer.nullArray();
        return this.#output.view();
      }
      writer.arrayHeader(commands.length);
    }
    try {
      for (const [command, args] of commands) {
        context.run(command, args, "multi");
        const { gatherBytesMax } = this.#server.limits;
        if (writer.length > gatherBytesMax)
          return errorResponse(
            "TOO_LARGE",
            `the replies are larger than ${gatherBytesMax} bytes; nothing was changed`,
          );
      }
    } catch (error) {
      if (error instanceof ScriptStopped) return errorResponse("BAD_REQUEST", error.message);
      throw error;
    }
    transaction.reserve(this.#output.length);
    return outbox.before(this.#output.view());
  }

  /** `undefined`: the node of the client runs a later version, and this one does not know a command. */
  #read(bytes: Uint8Array): [command: Command, args: Arguments][] | undefined {
    this.#reader.reset(bytes, 0, bytes.length);
    const commands: [Command, Arguments][] = [];
    for (let args = nextCommand(this.#reader); args !== undefined; args = nextCommand(this.#reader)) {
      const command = findCommand(args[0]!);
      if (command === undefined) return undefined;
      commands.push([commandIn(command, args), args]);
    }
    return commands;
  }

  #contextOf(store: CallStore, writer: RespWriter, host: CallHost, user: string | undefined): CallContext {
    return new CallContext(this.#server, this.#later, store, writer, host, user);
  }
}

function storeOf(transaction: Transaction): CallStore {
  const named = (event: string): string => store.changeNames?.[event === "del" ? "delete" : "put"] ?? event;
  const overrides: Partial<Transaction> = {
    put: (key, value, deadline, event) =>
      transaction.put(new Uint8Array(key), new Uint8Array(value), deadline, named(event)),
    delete: (key, event) => transaction.delete(new Uint8Array(key), named(event)),
    setDeadline: (key, deadline, event) => transaction.setDeadline(new Uint8Array(key), deadline, event),
    notify: (key, event) => store.changeNames ?? transaction.notify(new Uint8Array(key), event),
    get: (key) => transaction.get(key),
    clear: () => transaction.clear(),
  };
  const store: CallStore = {
    execute(request) {
      if ("keyspace" in request && request.keyspace !== undefined)
        return errorResponse("CROSS_SHARD", "another keyspace");
      try {
        return "stamp" in request
          ? executeWrite({ ...transaction, ...overrides }, request as DataWrite)
          : executeRead(transaction, request as DataRead);
      } catch (error) {
        if (error instanceof DataError) return error.response;
        throw error;
      }
    },
    markOf: (key) => transaction.watch(key),
    isUnchanged: (key, token) => transaction.isUnchanged(key, token),
  };
  return store;
}

/** What commands see of the server during a call. They can't send requests to other shards. */
function serverOfCalls(
  { access, clock, info, limits }: CallRunnerParts,
  endOfTurn: Clock["endOfTurn"],
): ServerContext {
  const topology = {
    version: 0,
    view: 0,
    clusterId: "",
    nodes: [],
    shards: [{ leader: info.node, term: 0, replicas: [info.node], copies: [] }],
  };
  const unavailable = (): never => {
    throw new Error("a command of a call can't do this");
  };
  const settings = new Settings({ limits, port: 0, redirect: "forward" });
  return {
    clock: {
      nowMs: () => clock.nowMs(),
      wallMs: () => clock.wallMs(),
      timer: unavailable,
      endOfTurn,
    },
    access,
    // Nodes that start in the same millisecond must not share a sequence.
    random: seededRandom(Bun.hash.crc32(`${info.node} ${clock.wallMs()}`)),
    handler: { execute: unavailable },
    info,
    limits,
    cluster: {
      self: info.node,
      topology: () => topology,
      reply: unavailable,
      endpointOf: unavailable,
      hexId: unavailable,
      redirectOf: unavailable,
    },
    cursors: new ScanCursors(limits.scanCursorsMax),
    scripts: undefined as never,
    subscriptions: undefined as never,
    monitors: undefined as never,
    keyNotifications: undefined as never,
    settings,
    times: new CommandTimes(clock, settings),
    traffic: { receivedBytes: 0, sentBytes: 0 },
    trafficPerSecond: { receivedBytes: 0, sentBytes: 0 },
    runId: "",
    pause: undefined as never,
    keyCounts: undefined as never,
    isLoading: false,
    redirect: "forward",
    port: 0,
    accepted: 0,
    moved: 0,
    connections: () => [],
  };
}

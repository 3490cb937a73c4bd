/**
 * Sends Redis commands in RESP3, on the port and with the credentials of the binary protocol. The node that
 * receives a command routes it, and executes it once even if the leader changes. The client cannot know what
 * a node did before it died, so it repeats a command only if that was not sent, was refused, or only reads.
 */
import { reasonInText } from "../../../protocol/error-reasons.ts";
import { ERRORS } from "../../../protocol/errors.ts";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import type { Keyspace } from "../../../protocol/messages.ts";
import type { RespCommand } from "../../../protocol/resp/resp.ts";
import type { BytesReply } from "../../../protocol/resp/resp-reply.ts";
import {
  encodeCommand,
  encodeCommands,
  encodeSingleCommand,
  errorCodeOf,
  expectRespLimits,
  isWritingScript,
  mayBlock,
} from "../../../protocol/resp/single-command.ts";
import { slotOfKeyspace } from "../../../protocol/slots.ts";
import { parseAddress } from "../../lib/address.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { KEYSPACES, PONG } from "../answers.ts";
import { FlotillaError, type Outcome, outcomeInWords } from "../errors.ts";
import {
  BACKOFF_FIRST_MS,
  BACKOFF_MAX_MS,
  type ClientEnv,
  type RequestRunner,
  type RunnerOptions,
} from "../request-runner.ts";
import type { Attempt, CommandConnection, Delivery, RedisListener } from "./redis-connection.ts";
import { RedisConnections } from "./redis-connections.ts";

interface Invocation {
  readonly connections: RedisConnections;
  readonly command: Uint8Array;
  readonly isBlocking: boolean;
  deadlineMs: number;
  readonly signal: AbortSignal | undefined;
}

/** The node for a new connection: the one at `address`, or else any but the one at `failed`. */
export interface Route {
  readonly address?: string;
  readonly failed?: string;
}

/** `expired` and `aborted` end the call; `wasSent` tells whether the command may still run. */
type Result = Delivery | { readonly kind: "expired" | "aborted"; readonly wasSent: boolean };

const MOVED = /^MOVED \d+ (.+):(\d+)$/;

export class CommandRunner {
  readonly #runner: RequestRunner;
  readonly #options: RunnerOptions;
  readonly #env: ClientEnv;
  /** By id, because a new keyspace may get the name of a dropped one. */
  readonly #keyspaces = new Map<Keyspace["id"] | undefined, RedisConnections>();
  /** By the name of a command: whether a node has said that it only reads. */
  readonly #readOnly = new Map<string, Promise<boolean>>();
  #isClosed = false;

  constructor(runner: RequestRunner, options: RunnerOptions, env: ClientEnv) {
    this.#runner = runner;
    this.#options = options;
    this.#env = env;
  }

  /**
   * Rejects with a `FlotillaError`, or with a `ProtocolError` for a command that cannot be sent. `keyspace`:
   * `undefined` is the default one.
   */
  async run(args: RespCommand, keyspace: Keyspace | undefined, signal?: AbortSignal): Promise<BytesReply> {
    const command = encodeSingleCommand(args, this.#runner.limits);
    const connections = this.#connectionsOf(keyspace);
    const slot = homeSlotOf(keyspace);
    const deadlineMs = this.#runner.nowMs() + this.#options.requestTimeoutMs;
    const invocation: Invocation = { connections, command, isBlocking: mayBlock(args), deadlineMs, signal };
    const isScript = isWritingScript(args);
    let failed: string | undefined;
    const home = (): string => (connections.home ??= this.#runner.addressFor(slot, failed));
    let redirect: string | undefined;
    for (let attempts = 0; ; attempts++) {
      const address = redirect ?? home();
      const result = await this.#attempt(invocation, address);
      if (result.kind === "reply" && !(result.reply instanceof Error)) return result.reply;
      const wasRedirected = redirect !== undefined;
      redirect = isScript ? undefined : redirectOf(result);
      if (redirect !== undefined && !wasRedirected) continue;
      let error = failureOf(result, address, isScript);
      const isAvoided = result.kind === "refused" && this.#avoids(address, result.error);
      const isAtFault =
        isAvoided || result.kind === "lost" || result.kind === "expired" || isNodeUnavailable(error);
      if (isAtFault) failed = address;
      if (isAtFault && connections.home === address) connections.home = undefined;
      const isFinal =
        this.#isClosed || result.kind === "aborted" || !(error.retryable || redirect || isAvoided);
      if (error.outcome === "unknown" && !isFinal && (await this.#onlyReads(args, invocation, home())))
        error = failureOf(result, address, false, "notDone");
      // A blocking read may have waited for long, and a repeated XREAD with `$` would miss entries.
      const hasBlocked = invocation.isBlocking && result.kind === "lost" && result.wasSent;
      const backoffMs = Math.min(BACKOFF_FIRST_MS * 2 ** attempts, BACKOFF_MAX_MS);
      // A node that is cut off keeps a blocking pop waiting for longer than a request may take. That time
      // does not count, so that the pop can move to another node.
      if (
        attempts === 0 &&
        result.kind === "reply" &&
        invocation.isBlocking &&
        isAtFault &&
        !args.some(isLastId)
      )
        invocation.deadlineMs = this.#runner.nowMs() + this.#options.requestTimeoutMs;
      const isLate = this.#runner.nowMs() + backoffMs >= invocation.deadlineMs;
      if (isFinal || error.outcome === "unknown" || hasBlocked || isLate) throw error;
      await this.#runner.pause(backoffMs);
    }
  }

  /**
   * Sends commands to the leader of `slot` in one piece, and only once. That costs far less than `run` for
   * each. They must not block or leave a transaction open. The result has `undefined` for a command without a
   * reply, whose outcome is unknown. Throws `ProtocolError`, and sends nothing, if a command exceeds a size
   * limit.
   */
  pipeline(
    commands: readonly RespCommand[],
    keyspace: Keyspace | undefined,
    slot: number,
  ): Promise<(BytesReply | undefined)[]> {
    for (const args of commands) expectRespLimits(args, this.#runner.limits);
    const replies: (BytesReply | undefined)[] = [];
    if (this.#isClosed || commands.length === 0) return Promise.resolve(commands.map(() => undefined));
    const connection = this.#connectionsOf(keyspace).shared(this.#runner.addressFor(slot, undefined));
    return new Promise((resolve) => {
      const timer = this.#runner.timer(this.#options.requestTimeoutMs, () =>
        connection.close("the node did not answer in time"),
      );
      const done = (delivery: Delivery): void => {
        if (delivery.kind === "refused") this.#avoids(connection.address, delivery.error);
        // Another attempt would not get the permission to select the keyspace either.
        const denial =
          delivery.kind === "refused" && errorCodeOf(delivery.error) === "DENIED"
            ? new Error(delivery.error)
            : undefined;
        if (replies.push(delivery.kind === "reply" ? delivery.reply : denial) < commands.length) return;
        timer.cancel();
        resolve(replies);
      };
      // The first attempt carries all bytes, and each attempt takes one reply.
      const [all, none] = [encodeCommands(commands), new Uint8Array()];
      for (let at = 0; at < commands.length; at++)
        connection.send({ command: at === 0 ? all : none, wasSent: false, isAbandoned: false, done });
    });
  }

  /** See `RedisConnections.open`. */
  open(
    keyspace: Keyspace | undefined,
    route: Route,
    greeting: readonly RespCommand[],
    listener: RedisListener,
  ): CommandConnection {
    const isValid = route.address !== undefined && parseAddress(route.address) !== undefined;
    const address = isValid ? route.address : this.#runner.addressFor(homeSlotOf(keyspace), route.failed);
    return this.#connectionsOf(keyspace).open(address, greeting, {
      ...listener,
      closed: (reason) => {
        this.#avoids(address, reason);
        listener.closed(reason);
      },
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const connections of this.#keyspaces.values()) connections.close();
  }

  /** Calls `RequestRunner.avoid` if the node has refused a greeting for lack of a login. */
  #avoids(address: string, error: string): boolean {
    return errorCodeOf(error) === "UNAUTHENTICATED" && this.#runner.avoid(address);
  }

  #connectionsOf(keyspace: Keyspace | undefined): RedisConnections {
    let connections = this.#keyspaces.get(keyspace?.id);
    if (connections === undefined) {
      const ping = (address: string) => this.#runner.run({ kind: "ping" }, PONG, { address });
      const validateKeyspace = keyspace && ((address: string) => this.#validateKeyspace(keyspace, address));
      const name = keyspace?.name ?? DEFAULT_KEYSPACE;
      connections = new RedisConnections(name, this.#options, this.#env, { ping, validateKeyspace });
      this.#keyspaces.set(keyspace?.id, connections);
    }
    return connections;
  }

  /** SELECT takes a name, and looks it up in the node's own list first. */
  async #validateKeyspace({ id, name }: Keyspace, address: string): Promise<string | undefined> {
    const request = { kind: "listKeyspaces", consistency: "stale", forwarded: false } as const;
    const keyspaces = await this.#runner.run(request, KEYSPACES, { address });
    const isReplaced = keyspaces.some((other) => other.name === name && other.id > id);
    return isReplaced ? `ERR keyspace ${id} was dropped` : undefined;
  }

  #attempt(
    { connections, command, isBlocking, deadlineMs, signal }: Invocation,
    address: string,
  ): Promise<Result> {
    if (signal?.aborted) return Promise.resolve({ kind: "aborted", wasSent: false });
    if (this.#isClosed || parseAddress(address) === undefined) {
      const reason = this.#isClosed ? "the client was closed" : "the address is invalid";
      return Promise.resolve({ kind: "lost", reason, wasSent: false });
    }
    const connection = isBlocking ? connections.take(address) : connections.shared(address);
    return new Promise((resolve) => {
      const done = (result: Result): void => {
        if (attempt.isAbandoned) return;
        attempt.isAbandoned = true;
        timer.cancel();
        signal?.removeEventListener("abort", abort);
        // The node ends a blocked command when its connection closes.
        if (isBlocking && result.kind !== "reply") connection.close(result.kind);
        if (isBlocking) connections.release(connection);
        resolve(result);
      };
      const attempt: Attempt = { command, wasSent: false, isAbandoned: false, done };
      const abort = (): void => done({ kind: "aborted", wasSent: attempt.wasSent });
      const timer = this.#runner.timer(deadlineMs - this.#runner.nowMs(), () => {
        if (!isBlocking || !attempt.wasSent) done({ kind: "expired", wasSent: attempt.wasSent });
      });
      signal?.addEventListener("abort", abort);
      connection.send(attempt);
    });
  }

  /**
   * Asks a node, so that the library needs no table of commands. Without an answer, the command counts as a
   * write.
   */
  #onlyReads(args: RespCommand, { connections }: Invocation, address: string): Promise<boolean> {
    const name = fromUtf8(args[0]!).toLowerCase();
    let isReadOnly = this.#readOnly.get(name);
    if (isReadOnly === undefined) {
      const command = encodeCommand(["COMMAND", "INFO", name].map(utf8));
      const deadlineMs = this.#runner.nowMs() + this.#options.connectTimeoutMs;
      const invocation = { connections, command, isBlocking: false, deadlineMs, signal: undefined };
      isReadOnly = this.#attempt(invocation, address).then((result) => {
        if (result.kind === "reply" && Array.isArray(result.reply)) {
          const [info] = result.reply as [[name: unknown, arity: unknown, flags: unknown[]] | null];
          return info?.[2].includes("readonly") === true;
        }
        this.#readOnly.delete(name);
        return false;
      });
      this.#readOnly.set(name, isReadOnly);
    }
    return isReadOnly;
  }
}

function homeSlotOf(keyspace: Keyspace | undefined): number {
  return keyspace?.colocated ? slotOfKeyspace(keyspace.id) : 0;
}

/** If a transaction across groups blocks the command, another node would not help. */
function isNodeUnavailable({ code, message }: FlotillaError): boolean {
  return code === "UNAVAILABLE" && reasonInText(code, message.slice(message.indexOf(" ") + 1)) !== "blocked";
}

/** The address in a MOVED error, which nodes with `--redirect moved` send. */
export function redirectOf(result: Result): string | undefined {
  if (result.kind !== "reply" || !(result.reply instanceof Error)) return undefined;
  const [, host, port] = MOVED.exec(result.reply.message) ?? [];
  if (host === undefined) return undefined;
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** `known`: the outcome, if it does not follow from the result. */
export function failureOf(
  result: Result,
  address: string,
  isScript: boolean,
  known?: Outcome,
): FlotillaError {
  if (result.kind === "reply" || result.kind === "refused") {
    const message = result.kind === "reply" ? (result.reply as Error).message : result.error;
    const code = errorCodeOf(message) ?? "BAD_REQUEST";
    const isUnknown = isScript || ERRORS[code].outcome === "unknown";
    return new FlotillaError(
      code,
      message,
      known ?? (result.kind === "reply" && isUnknown ? "unknown" : "notDone"),
    );
  }
  const outcome = known ?? (result.wasSent ? "unknown" : "notDone");
  const problem =
    result.kind === "lost"
      ? `the command failed at ${address}: ${result.reason}`
      : result.kind === "aborted"
        ? "the command was aborted"
        : `${address} did not answer the command in time`;
  const code = result.kind === "lost" && outcome === "notDone" ? "UNAVAILABLE" : "TIMEOUT";
  return new FlotillaError(code, `${problem}; ${outcomeInWords(outcome)}`, outcome);
}

/** Whether an argument is `$`, with which XREAD asks only for the entries after the present moment. */
function isLastId(argument: Uint8Array): boolean {
  return argument.length === 1 && argument[0] === 0x24;
}

/**
 * The Redis connection of the prompt, for commands that have a state on the node: transactions,
 * subscriptions, MONITOR, and settings such as READONLY. While there is no such state, commands go through
 * the client library, which follows a failover by itself.
 *
 * The session mirrors the state, because the node forgets it when the connection ends. A new connection
 * repeats the settings. It cannot restore watched keys or queued commands, so their transaction is aborted:
 * the session refuses its commands until EXEC or DISCARD.
 *
 * Before it sends MULTI, WATCH or a command to queue, the session assumes that this fails, and only the reply
 * corrects that. So an error or a cancellation at any point leaves the transaction aborted.
 */
import type { RespCommand } from "../../../protocol/resp/resp.ts";
import type { BytesReply } from "../../../protocol/resp/resp-reply.ts";
import {
  connectionCommandIn,
  encodeCommand,
  errorCodeOf,
  isWritingScript,
} from "../../../protocol/resp/single-command.ts";
import { FlotillaError } from "../../client/client.ts";
import { Client } from "../../client/cluster-client.ts";
import { failureOf, type Route, redirectOf } from "../../client/commands/command-runner.ts";
import type { CommandConnection, Delivery } from "../../client/commands/redis-connection.ts";
import { nameOfBytes, utf8 } from "../../lib/bytes.ts";
import { nameOf } from "./command-names.ts";
import { PromptSubscriptions } from "./subscriptions.ts";

export interface SessionParts {
  /** The client of the current user and keyspace. Rejects if the running command is cancelled meanwhile. */
  client(): Promise<Client>;
  /**
   * Receives what is no reply: messages, confirmations of subscriptions, invalidations and the lines of
   * MONITOR.
   */
  onMessage(message: BytesReply): void;
  /** The subscriptions or MONITOR have ended with their connection. */
  onInterrupted(reason: string): void;
}

/** `empty`: nothing is queued, so a new connection can begin the transaction again. */
type TransactionState = "none" | "empty" | "queued" | "aborted";

type Sent = Delivery & { readonly address: string };

/**
 * Commands that a new connection repeats. CLIENT ID and CLIENT INFO change nothing, but later commands must
 * use the connection that they describe.
 */
const SETTING =
  /^(hello|read(only|write)|asking|client (setname|setinfo|no-touch|no-evict|tracking|id|info))(?= |$)/;
/** Enough to pass two nodes that are down, and follow a redirect. */
const ATTEMPTS_MAX = 4;
const MULTI = [utf8("MULTI")];
const HELLO_2 = [utf8("HELLO"), utf8("2")];

export class RedisSession {
  readonly #parts: SessionParts;
  #connection: CommandConnection | undefined;
  /** The last connection that ended without being closed by the session. */
  #failed: CommandConnection | undefined;
  #subscriptions = new PromptSubscriptions();
  /** By their text, in the order of their last use. */
  readonly #settings = new Map<string, RespCommand>();
  #usesResp2 = false;
  #transaction: TransactionState = "none";
  readonly #watched = new Set<string>();
  /** Keys whose WATCH has failed, or has ended with its connection. */
  readonly #unguarded = new Set<string>();

  constructor(parts: SessionParts) {
    this.#parts = parts;
  }

  get isInTransaction(): boolean {
    return this.#transaction !== "none";
  }

  get isListening(): boolean {
    return this.#subscriptions.mode !== undefined;
  }

  /** Whether connections begin in RESP2, as those of redis-cli do. The client library has only RESP3. */
  get usesResp2(): boolean {
    return this.#usesResp2;
  }

  set usesResp2(usesResp2: boolean) {
    if (usesResp2 !== this.#usesResp2) this.disconnect("the mode has changed");
    this.#usesResp2 = usesResp2;
  }

  /** The state as the prompt shows it. */
  get label(): string | undefined {
    if (this.#transaction === "none") return this.#subscriptions.mode;
    return this.#transaction === "aborted" ? "TX aborted" : "TX";
  }

  /**
   * Runs one command at a time. `undefined`: `onMessage` has received the reply. Rejects with
   * `FlotillaError`, also for an error reply.
   */
  async run(args: RespCommand): Promise<BytesReply | undefined> {
    const name = nameOf(args);
    const command = `${name} ${nameOf(args.slice(1))}`;
    if (this.isInTransaction)
      return name === "exec" || name === "discard" ? this.#end(args) : this.#queue(args);
    if (name === "multi") return this.#begin(args);
    if (name === "watch") return this.#watch(args);
    if (command === "client reply" && /^(off|skip)$/.test(nameOf(args.slice(2))))
      throw refusal("the prompt waits for each reply, so CLIENT REPLY must stay on");
    if (name === "unwatch") this.#unguarded.clear();
    const isSetting = SETTING.test(command);
    const hasState = this.#usesResp2 || this.#settings.size > 0 || this.#watched.size > 0 || this.isListening;
    if (!hasState && !isSetting && connectionCommandIn(args) === undefined)
      return (await this.#parts.client()).commandBytes(args);
    const reply = await this.#call(args);
    if (name === "unwatch") this.#watched.clear();
    if (isSetting) {
      const text = args.map(nameOfBytes).join(" ");
      this.#settings.delete(text);
      this.#settings.set(text, args);
    }
    return PromptSubscriptions.isChangedBy(args) ? undefined : reply;
  }

  /** Makes an open transaction fail, because one of its lines was not sent. */
  abort(): void {
    if (this.isInTransaction) this.#transaction = "aborted";
  }

  /** Closes the connection. With a `reason`, the end of subscriptions is reported. */
  disconnect(reason?: string): void {
    const connection = this.#connection;
    const wasListening = this.isListening;
    this.#connection = undefined;
    this.#subscriptions = new PromptSubscriptions();
    if (this.#transaction === "queued" || this.#watched.size > 0) this.abort();
    for (const key of this.#watched) this.#unguarded.add(key);
    this.#watched.clear();
    connection?.close(reason ?? "the connection was closed");
    if (wasListening && reason !== undefined) this.#parts.onInterrupted(reason);
  }

  /** Forgets all state, as RESET does. */
  reset(): void {
    this.disconnect();
    this.#endTransaction();
    this.#settings.clear();
  }

  async #watch(args: RespCommand): Promise<BytesReply> {
    const keys = args.slice(1).map(nameOfBytes);
    for (const key of keys) if (!this.#watched.has(key)) this.#unguarded.add(key);
    const reply = await this.#call(args);
    for (const key of keys) {
      this.#unguarded.delete(key);
      this.#watched.add(key);
    }
    return reply;
  }

  async #begin(args: RespCommand): Promise<BytesReply> {
    this.#transaction = "aborted";
    if (this.#unguarded.size > 0) {
      throw refusal(
        "the transaction is aborted, because WATCH failed or lost its connection. Type DISCARD, and begin again with WATCH",
      );
    }
    const reply = await this.#call(args);
    if (this.#unguarded.size === 0) this.#transaction = "empty";
    return reply;
  }

  async #queue(args: RespCommand): Promise<BytesReply> {
    const before = this.#transaction;
    if (before === "aborted") throw refusal("the transaction is aborted. Type DISCARD, and begin again");
    this.#transaction = "aborted";
    const delivery = await this.#send(args, before);
    // After an error reply, the node decides whether EXEC fails.
    if (delivery.kind === "reply" && this.#connection !== undefined) this.#transaction = "queued";
    if (delivery.kind === "lost")
      throw refusal(`the transaction is aborted: ${delivery.reason}`, "UNAVAILABLE");
    return replyOf(delivery, false);
  }

  /** EXEC or DISCARD. */
  async #end(args: RespCommand): Promise<BytesReply> {
    // Watched keys tie the transaction to its connection, as queued commands do.
    const before = this.#transaction === "empty" && this.#watched.size > 0 ? "queued" : this.#transaction;
    if (before === "aborted") {
      this.disconnect("the transaction was discarded");
      this.#endTransaction();
      if (nameOf(args) === "discard") return "OK";
      throw refusal("EXECABORT Transaction discarded because of previous errors.");
    }
    this.#endTransaction();
    try {
      return replyOf(await this.#send(args, before), false);
    } catch (error) {
      // A node that rejects the command itself, for example for a missing permission, keeps the transaction
      // open.
      if (!/^EXECABORT/.test((error as Error).message)) this.disconnect("the transaction failed");
      throw error;
    }
  }

  #endTransaction(): void {
    this.#transaction = "none";
    this.#watched.clear();
    this.#unguarded.clear();
  }

  async #call(args: RespCommand): Promise<BytesReply> {
    return replyOf(await this.#send(args, "none"), isWritingScript(args));
  }

  /** Tries another node only if the command has not run, and a new connection loses no state. */
  async #send(args: RespCommand, transaction: TransactionState): Promise<Sent> {
    const mayMove = transaction !== "queued" && this.#watched.size === 0 && !this.isListening;
    let route: Route = {};
    for (let attempt = 1; ; attempt++) {
      const connection = this.#connection ?? (await this.#open(route, transaction));
      const { address } = connection;
      this.#subscriptions.expect(args);
      const delivery = await new Promise<Delivery>((done) =>
        connection.send({ command: encodeCommand(args), wasSent: false, isAbandoned: false, done }),
      );
      if (delivery.kind === "refused" && this.#settings.size > 0) {
        this.#settings.clear();
        // The node may refuse a setting that it accepted from another user. That must not make the new user's
        // AUTH fail.
        if (delivery.error.startsWith("NOPERM")) return this.#send(args, transaction);
      }
      const redirect = isWritingScript(args) ? undefined : redirectOf(delivery);
      // Without a login, only the nodes on this machine accept the client.
      const isUnreachable =
        delivery.kind === "refused"
          ? attempt === 1 && errorCodeOf(delivery.error) === "UNAUTHENTICATED"
          : delivery.kind === "lost" && !delivery.wasSent && this.#failed === connection;
      if (!mayMove || attempt === ATTEMPTS_MAX || (redirect === undefined && !isUnreachable))
        return { ...delivery, address };
      this.disconnect();
      route = redirect === undefined ? { failed: address } : { address: redirect };
    }
  }

  async #open(route: Route, transaction: TransactionState): Promise<CommandConnection> {
    const greeting = [
      ...(this.#usesResp2 ? [HELLO_2] : []),
      ...this.#settings.values(),
      ...(transaction === "none" ? [] : [MULTI]),
    ];
    const connection = Client.openRedisConnection(await this.#parts.client(), route, greeting, {
      takes: (reply) => {
        const kind = this.#subscriptions.classify(reply);
        if (kind !== "reply") this.#parts.onMessage(reply);
        return kind === "message";
      },
      closed: (reason) => {
        if (this.#connection !== connection) return;
        this.#failed = connection;
        this.disconnect(reason);
      },
    });
    this.#connection = connection;
    return connection;
  }
}

function replyOf(sent: Sent, isScript: boolean): BytesReply {
  if (sent.kind === "reply" && !(sent.reply instanceof Error)) return sent.reply;
  throw failureOf(sent, sent.address, isScript);
}

function refusal(message: string, code: "BAD_REQUEST" | "UNAVAILABLE" = "BAD_REQUEST"): FlotillaError {
  return new FlotillaError(code, message, "notDone");
}

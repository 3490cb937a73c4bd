/**
 * The REPL without its terminal: lines in, text out. It connects when a command first needs a connection, and
 * again after a failure, so that it keeps working when a node dies.
 */

import type { BytesReply } from "../../protocol/resp/resp-reply.ts";
import { FlotillaError } from "../client/client.ts";
import { formatAddress, parseAddress } from "../lib/address.ts";
import { fromUtf8 } from "../lib/bytes.ts";
import { printableJson } from "../lib/printable-text.ts";
import { withoutUrlPassword } from "../lib/url-password.ts";
import { type Action, UsageError } from "./command.ts";
import { DECLINED } from "./commands/consent.ts";
import { JOB_COMMANDS } from "./commands/jobs.ts";
import { failureJson, failureText, needsLogin } from "./failure.ts";
import { wrapped } from "./layout.ts";
import type { Look } from "./look.ts";
import {
  ALL_COMMANDS,
  type CommandSyntax,
  type ExtraCommand,
  findCommand,
  PROMPT_COMMANDS,
  type PromptExtension,
  promptHelp,
  reasonToStop,
  usageOf,
} from "./prompt-commands.ts";
import { completeLine } from "./prompt-completion.ts";
import { type ConnectionParts, PromptConnection } from "./prompt-connection.ts";
import { betterError, type PromptLine, type RedisLine, readLine } from "./prompt-line.ts";
import { splitLine } from "./quoting.ts";
import { isRedisCommand, nameOf } from "./redis/command-names.ts";
import { isDeclined } from "./redis/redis-command.ts";
import {
  differsInRedis,
  errorReplyOf,
  MODE_HINT,
  readRedisLine,
  redisCliOutput,
} from "./redis/redis-mode.ts";
import { redisReply } from "./redis/redis-reply.ts";
import { type Reply, shownText } from "./reply.ts";

export interface ReplParts extends Pick<ConnectionParts, "address" | "connect"> {
  readonly look: Look;
  /** Print replies as JSON, one a line. */
  readonly asJson?: boolean;
  /** The initial keyspace. */
  readonly keyspace?: string | undefined;
  readonly extension?: PromptExtension | undefined;
  /** Begin in the Redis mode. */
  readonly isRedisMode?: boolean;
  nowMs(): number;
  /** `text` without a final newline. Only the Redis mode prints bytes, and not to a terminal. */
  print(text: string | Uint8Array): void;
  printError(text: string): void;
  /** Asks the user; `undefined` without a terminal. */
  readonly ask?: ((question: string) => Promise<string>) | undefined;
  readonly askSecret?: ((question: string) => Promise<string>) | undefined;
}

/** `failed`: the line is wrong or its request failed. "no such key" is not a failure. */
export type LineResult = "done" | "failed" | "exit";

const CLEAR_SCREEN = "\x1b[2J\x1b[H";

const WATCH_HINT = "(this guards the next MULTI; to print changes, run flotilla watch in a shell)";
/** As in redis-cli, these never reach a node, so they also work in a transaction. */
const ALWAYS_LOCAL = ["exit", "help", "clear", ":set"];
/** The commands that redis-cli does not send either. */
const LOCAL_IN_REDIS_MODE = [...ALWAYS_LOCAL, "connect"];

export class Repl {
  showsHints = true;
  readonly #parts: ReplParts;
  readonly #extras: readonly ExtraCommand[];
  readonly #connection: PromptConnection;
  #timing = false;
  /** The position of the running command in a script. */
  #lineNumber: number | undefined;
  /** Cancels the command that runs. */
  #running: AbortController | undefined;
  /** Ends the wait of `finish` for messages. */
  #stopListening: (() => void) | undefined;
  #hasMissedMessages = false;

  constructor(parts: ReplParts) {
    this.#parts = parts;
    this.#extras = parts.extension?.commands ?? [];
    const onMessage = (message: BytesReply): void => this.#printRedis(message, []);
    const onInterrupted = (reason: string): void => {
      this.#hasMissedMessages = true;
      this.#report(new FlotillaError("BAD_REQUEST", `no more messages will arrive: ${reason}`, "notDone"));
      this.#stopListening?.();
    };
    this.#connection = new PromptConnection(
      { address: parts.address, connect: parts.connect, onMessage, onInterrupted },
      parts.keyspace,
    );
    this.#connection.session.usesResp2 = parts.isRedisMode === true;
  }

  get prompt(): string {
    return `${this.#isRedisMode ? "redis " : ""}${this.#connection.label}> `;
  }

  get #isRedisMode(): boolean {
    return this.#connection.session.usesResp2;
  }

  /** The only commands of the prompt that keep their meaning now; `undefined`: all do. */
  get #localNames(): readonly string[] | undefined {
    if (this.#connection.session.isInTransaction) return ALWAYS_LOCAL;
    return this.#isRedisMode ? LOCAL_IN_REDIS_MODE : undefined;
  }

  /** The commands for hints and completion, without those whose names now stand for Redis commands. */
  get commands(): readonly CommandSyntax[] {
    const localNames = this.#localNames;
    if (localNames !== undefined) return PROMPT_COMMANDS.filter(({ name }) => localNames.includes(name));
    const shadowed: readonly CommandSyntax[] = JOB_COMMANDS.filter(({ name }) => isRedisCommand(name));
    return [...ALL_COMMANDS.filter((command) => !shadowed.includes(command)), ...this.#extras];
  }

  /** Connects before the first command. Prints the error and returns `false` if that fails. */
  async connect(): Promise<boolean> {
    try {
      await this.#connection.client();
      return true;
    } catch (error) {
      this.#wrong(failureText(error));
      return false;
    }
  }

  /** Runs a line and prints the reply. A line that begins with # is a comment. Errors name `lineNumber`. */
  async run(line: string, lineNumber?: number): Promise<LineResult> {
    this.#lineNumber = lineNumber;
    if (/^\s*(#|$)/.test(line)) return "done";
    const { session } = this.#connection;
    const split = splitLine(line);
    const [first = "", ...args] =
      split.kind === "words" ? split.words.map(({ bytes }) => fromUtf8(bytes)) : [];
    const extra = this.#extras.find(({ name }) => name === first.toLowerCase());
    const own = findCommand(first, PROMPT_COMMANDS)?.name ?? "";
    const isInTransaction = session.isInTransaction && !ALWAYS_LOCAL.includes(own);
    if (this.#localNames?.includes(own) !== false) {
      if (extra !== undefined) return this.#runExtra(extra, args);
      if (own === "exit") return "exit";
      if (own === "use") return this.#use(args);
      if (own === "connect") return this.#connectTo(args);
      if (own === ":set") return this.#set(args);
      if (own === "timing") return this.#setTiming(args);
      if (own === "clear") return this.#parts.look.tables ? this.#print(CLEAR_SCREEN) : "done";
    }
    if (own === "help") {
      if (args.length === 0)
        return this.#print(wrapped(promptHelp(this.#parts.extension), this.#parts.look.columns));
      const topic = findCommand(args[0]!, [...PROMPT_COMMANDS, ...this.#extras]);
      if (topic !== undefined) return this.#print(`Usage: ${usageOf(topic)}\n\n${topic.summary}`);
    }
    const read = this.#read(
      first === "?" ? line.replace("?", "help") : line,
      own === "help",
      isInTransaction,
    );
    if (read.kind === "text") return this.#print(read.text);
    if (read.kind === "redis") return this.#perform((signal) => this.#runRedis(read, signal));
    if (read.kind === "action") return this.#perform((signal) => this.#answer(read.action, signal));
    if (isInTransaction) session.abort();
    return this.#wrong(read.message);
  }

  /**
   * Call this after the last line. If `listens` is true and the session has subscribed or run MONITOR,
   * this waits until `cancel` is called or the connection is lost. The session fails if it has left a
   * transaction open, or has missed messages.
   */
  async finish(listens: boolean): Promise<LineResult> {
    this.#lineNumber = undefined;
    const { session } = this.#connection;
    if (session.isInTransaction) {
      const message = "EXEC is missing, so the transaction was discarded";
      return this.#report(new FlotillaError("BAD_REQUEST", message, "notDone"));
    }
    if (listens && session.isListening) await new Promise<void>((resolve) => (this.#stopListening = resolve));
    return this.#hasMissedMessages ? "failed" : "done";
  }

  /** Why no later line may run after this one has failed; `undefined`: they may. */
  reasonToStop(line: string): string | undefined {
    return reasonToStop(line, this.#isRedisMode);
  }

  complete(line: string): Promise<[string[], string]> {
    return completeLine(line, this.commands, this.#connection.openClient);
  }

  close(): void {
    this.#connection.close();
  }

  /**
   * Stops waiting for the command that runs, and for messages; `false`: there are neither. A change that was
   * sent may still happen.
   */
  cancel(): boolean {
    if (this.#running === undefined) return this.stopListening();
    this.#running.abort();
    // This also ends scans and blocked commands. The next command connects again.
    this.close();
    return true;
  }

  /** Ends the subscriptions and MONITOR; `false`: there are none. */
  stopListening(): boolean {
    const { session } = this.#connection;
    if (!session.isListening) return false;
    session.disconnect();
    this.#stopListening?.();
    return true;
  }

  #read(line: string, isHelp: boolean, isInTransaction: boolean): PromptLine {
    if (this.#isRedisMode && !isHelp) return readRedisLine(line);
    if (this.#isRedisMode) {
      const topic = line.trim().split(/\s+/).slice(1);
      return readLine(isRedisCommand(topic[0]!) ? `help redis ${topic.join(" ")}` : line, false);
    }
    const read = readLine(line, isInTransaction);
    // The hint comes first, because the command may ask a question.
    if (this.showsHints && this.#parts.ask !== undefined && differsInRedis(line, read))
      this.#complain(MODE_HINT);
    return read;
  }

  async #use(args: readonly string[]): Promise<LineResult> {
    const [name] = args;
    if (name === undefined || args.length > 1) return this.#wrong("use takes the name of one keyspace.");
    try {
      await this.#connection.use(name);
    } catch (error) {
      return this.#wrong(failureText(error));
    }
    return this.#print(`keyspace ${name}`);
  }

  async #connectTo([host = "", port, ...rest]: readonly string[]): Promise<LineResult> {
    const address = port === undefined ? host : formatAddress({ host, port: Number(port) });
    if (rest.length > 0 || parseAddress(address) === undefined)
      return this.#wrong("connect takes a host and a port, as in: connect 127.0.0.1 7001");
    return this.#perform(async () => {
      await this.#connection.connectTo(address).catch((error: unknown) => {
        // A script must reach the AUTH on its next line. Without one, its commands fail.
        if (!needsLogin(error)) throw error;
        this.#complain("(this cluster needs another login: auth <user> <password>)");
      });
      return "done";
    });
  }

  async #runExtra(command: ExtraCommand, args: readonly string[]): Promise<LineResult> {
    const required = command.arguments.filter(({ syntax }) => syntax.startsWith("<")).length;
    if (args.length < required || args.length > command.arguments.length) {
      return this.#wrong(`wrong number of arguments. Usage: ${usageOf(command)}`);
    }
    return this.#perform(async (signal) => {
      this.#show(await command.run(args.map((argument) => argument.toLowerCase())), signal);
      return "done";
    });
  }

  async #perform(work: (signal: AbortSignal) => Promise<LineResult>): Promise<LineResult> {
    const startMs = this.#parts.nowMs();
    this.#running = new AbortController();
    const { signal } = this.#running;
    const cancelled = new Promise<"cancelled">((resolve) => {
      signal.addEventListener("abort", () => resolve("cancelled"));
    });
    try {
      const outcome = await Promise.race([work(signal), cancelled]);
      return outcome === "cancelled"
        ? this.#print("(cancelled; if it was a change, it may still happen)")
        : outcome;
    } catch (error) {
      return this.#report(error);
    } finally {
      this.#running = undefined;
      if (this.#timing) this.#parts.print(`(${(this.#parts.nowMs() - startMs).toFixed(2)} ms)`);
    }
  }

  async #answer(action: Action, signal: AbortSignal): Promise<LineResult> {
    let reply = await action({
      client: await this.#connection.client(),
      isOnTerminal: this.#parts.look.tables,
      readInput: undefined,
      warn: (text) => this.#complain(text),
      ask: this.#parts.ask,
      askSecret: this.#parts.askSecret,
    });
    this.#show(reply, signal);
    while (reply.next !== undefined) {
      reply = await reply.next();
      this.#show(reply, signal);
    }
    return "done";
  }

  async #runRedis(line: RedisLine, signal: AbortSignal): Promise<LineResult> {
    const { args, isConfirmed, ownError, times } = line;
    const warn = (text: string): void => this.#complain(text);
    if (isConfirmed !== true && (await isDeclined(args, { ask: this.#parts.ask, warn }))) {
      this.#show(DECLINED, signal);
      return "done";
    }
    const name = nameOf(args);
    let result: LineResult = "done";
    for (let run = 0; run < times && !signal.aborted; run++) {
      const wasListening = this.#connection.session.isListening;
      const reply = await this.#connection.redis(args).catch((error: Error) => {
        if (this.#printsAsRedisCli) return errorReplyOf(error, name);
        const better = betterError(line, error.message);
        throw better === undefined ? error : new UsageError(better);
      });
      // INFO does not refuse an unknown section.
      if (name === "info" && reply === "" && ownError !== undefined) throw new UsageError(ownError);
      if (reply !== undefined && !signal.aborted) this.#printRedis(reply, args);
      if (reply instanceof Error) result = "failed";
      if (name === "exec" && Array.isArray(reply) && reply.some((item) => item instanceof Error))
        return "failed";
      if (this.#parts.ask === undefined) continue;
      if (this.#connection.session.isListening && !wasListening)
        this.#complain("(waiting for messages; Ctrl-C stops)");
      if (this.#isRedisMode) continue;
      if (name === "watch") this.#complain(WATCH_HINT);
      if (name === "exec" && reply === null) this.#complain("(a watched key has changed, so no command ran)");
    }
    return result;
  }

  get #printsAsRedisCli(): boolean {
    return this.#isRedisMode && this.#parts.asJson !== true;
  }

  #printRedis(reply: BytesReply, args: readonly Uint8Array[]): void {
    if (this.#printsAsRedisCli) {
      const output = redisCliOutput(reply, args, this.#parts.look.tables);
      if (output !== undefined) this.#parts.print(output);
    } else this.#printReply(redisReply(reply, nameOf(args)));
  }

  #show(reply: Reply, signal: AbortSignal): void {
    // After a cancellation, a late reply is not wanted.
    if (!signal.aborted) this.#printReply(reply);
  }

  #report(error: unknown): LineResult {
    if (error instanceof UsageError) return this.#wrong(error.message);
    if (this.#parts.asJson !== true) return this.#wrong(failureText(error));
    this.#parts.print(printableJson(failureJson(error, this.#lineNumber)));
    return "failed";
  }

  #printReply(reply: Reply): void {
    this.#parts.print(
      this.#parts.asJson === true ? printableJson(reply.json()) : shownText(reply, this.#parts.look),
    );
    if (reply.notice !== undefined && this.#parts.asJson !== true) this.#parts.printError(reply.notice);
  }

  #print(text: string): LineResult {
    this.#parts.print(text);
    return "done";
  }

  #complain(text: string): void {
    this.#parts.printError(wrapped(text, this.#parts.look.columns));
  }

  #set(args: readonly string[]): LineResult {
    const choice = args.join(" ").toLowerCase();
    if (choice === "hints" || choice === "nohints") this.showsHints = choice === "hints";
    else if (choice === "redis" || choice === "noredis")
      this.#connection.session.usesResp2 = choice === "redis";
    else return this.#wrong(":set takes hints, nohints, redis or noredis.");
    return "done";
  }

  #setTiming(args: readonly string[]): LineResult {
    const next = args[0]?.toLowerCase() ?? (this.#timing ? "off" : "on");
    if (args.length > 1 || (next !== "on" && next !== "off")) {
      return this.#wrong("timing takes on or off.");
    }
    this.#timing = next === "on";
    this.#parts.print(`timing is ${next}`);
    return "done";
  }

  #wrong(message: string): LineResult {
    const where = this.#lineNumber === undefined ? "" : `line ${this.#lineNumber}: `;
    this.#complain(`error: ${where}${withoutUrlPassword(message)}`);
    return "failed";
  }
}

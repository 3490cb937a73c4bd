/**
 * The REPL without its terminal: lines in, text out. It connects when a command first needs a connection, and again
 * after a failure, so that it keeps working when a node dies.
 */
import { DEFAULT_KEYSPACE } from "../../protocol/ids.ts";
import type { Client } from "../client/client.ts";
import { selectDatabase } from "../client/select-database.ts";
import { fromUtf8 } from "../lib/bytes.ts";
import { type Action, UsageError } from "./command.ts";
import { parseLine } from "./command-parser.ts";
import { failureJson, failureText } from "./failure.ts";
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
  usageOf,
} from "./prompt-commands.ts";
import { completeLine } from "./prompt-completion.ts";
import { splitLine, type Word } from "./quoting.ts";
import { type Reply, shownText } from "./reply.ts";

export interface ReplParts {
  /** Shown in the prompt. */
  readonly address: string;
  readonly look: Look;
  /** Print replies as JSON, one a line. */
  readonly asJson?: boolean;
  /** The initial keyspace. */
  readonly keyspace?: string | undefined;
  readonly extension?: PromptExtension | undefined;
  connect(): Promise<Client>;
  nowMs(): number;
  /** `text` without a final newline. */
  print(text: string): void;
  printError(text: string): void;
  /** Asks the user; `undefined` without a terminal. */
  readonly ask?: ((question: string) => Promise<string>) | undefined;
  readonly askSecret?: ((question: string) => Promise<string>) | undefined;
}

/** `failed`: the line is wrong or its request failed. "no such key" is not a failure. */
export type LineResult = "done" | "failed" | "exit";

const CLEAR_SCREEN = "\x1b[2J\x1b[H";

const textOf = ({ bytes }: Word): string => fromUtf8(bytes);

export class Repl {
  /** All commands but those of Redis. */
  readonly commands: readonly CommandSyntax[];
  readonly #parts: ReplParts;
  readonly #extras: readonly ExtraCommand[];
  /** `undefined`: the next command connects. */
  #client: Client | undefined;
  #isUnreachable = false;
  /** The keyspace in use; `undefined`: the default one. */
  #keyspace: string | undefined;
  #timing = false;
  /** The position of the running command in a script. */
  #lineNumber: number | undefined;
  /** Ends the wait for the command that runs. */
  #cancel: (() => void) | undefined;

  constructor(parts: ReplParts) {
    this.#parts = parts;
    this.#extras = parts.extension?.commands ?? [];
    this.commands = [...ALL_COMMANDS, ...this.#extras];
    this.#keyspace = parts.keyspace;
  }

  get prompt(): string {
    const keyspace = this.#keyspace === undefined ? "" : `/${this.#keyspace}`;
    return `${this.#parts.address}${keyspace}${this.#isUnreachable ? " (not connected)" : ""}> `;
  }

  /** Connects before the first command. Prints the error and returns `false` if that fails. */
  async connect(): Promise<boolean> {
    try {
      this.#client ??= await this.#connected();
    } catch (error) {
      this.#wrong(failureText(error));
    }
    return this.#client !== undefined;
  }

  /** Runs a line and prints the reply. A line that begins with # is a comment. Errors name `lineNumber`. */
  async run(line: string, lineNumber?: number): Promise<LineResult> {
    this.#lineNumber = lineNumber;
    if (/^\s*#/.test(line)) return "done";
    const split = splitLine(line);
    if (split.kind === "malformed") return this.#wrong(`${split.message}.`);
    const [first] = split.words;
    if (first === undefined) return "done";
    const extra = this.#extras.find(({ name }) => name === textOf(first).toLowerCase());
    if (extra !== undefined) return this.#runExtra(extra, split.words.slice(1).map(textOf));
    const own = findCommand(textOf(first), PROMPT_COMMANDS)?.name;
    const args = own === undefined ? [] : split.words.slice(1).map(textOf);
    if (own === "exit") return "exit";
    if (own === "use") return this.#use(args);
    if (own === "timing") return this.#setTiming(args);
    if (own === "clear") return this.#parts.look.tables ? this.#print(CLEAR_SCREEN) : "done";
    if (own === "help") {
      if (args.length === 0)
        return this.#print(wrapped(promptHelp(this.#parts.extension), this.#parts.look.columns));
      const topic = findCommand(args[0]!, [...PROMPT_COMMANDS, ...this.#extras]);
      if (topic !== undefined) return this.#print(`Usage: ${usageOf(topic)}\n\n${topic.summary}`);
    }
    const parsed = parseLine(split.words, "repl");
    if (parsed.kind === "usage") return this.#wrong(parsed.message);
    if (parsed.kind === "text") return this.#print(parsed.text);
    if ("job" in parsed.action)
      return this.#wrong(`${parsed.command.name} runs only in a shell, not in the prompt.`);
    const { action } = parsed;
    return this.#perform(() => this.#answer(action));
  }

  complete(line: string): Promise<[string[], string]> {
    return completeLine(line, this.commands, this.#client);
  }

  close(): void {
    this.#client?.close();
    this.#client = undefined;
  }

  /** Connects, with the keyspace in use. */
  async #connected(): Promise<Client> {
    this.#isUnreachable = true;
    const client = await this.#parts.connect();
    this.#isUnreachable = false;
    if (this.#keyspace === undefined) return client;
    try {
      return await selectDatabase(client, this.#keyspace);
    } catch (error) {
      client.close();
      throw error;
    }
  }

  async #use(args: readonly string[]): Promise<LineResult> {
    const [name] = args;
    if (name === undefined || args.length > 1) return this.#wrong("use takes the name of one keyspace.");
    const before = this.#client;
    let client = before;
    try {
      client ??= await this.#parts.connect();
      this.#isUnreachable = false;
      this.#client = await selectDatabase(client, name);
    } catch (error) {
      if (before === undefined) client?.close();
      return this.#wrong(failureText(error));
    }
    this.#keyspace = this.#client.keyspaceName === DEFAULT_KEYSPACE ? undefined : name;
    this.#parts.print(`keyspace ${name}`);
    return "done";
  }

  /** Stops waiting for the command that runs; `false`: none does. A change that was sent may still happen. */
  cancel(): boolean {
    if (this.#cancel === undefined) return false;
    this.#cancel();
    // This also ends scans. The next command connects again.
    this.close();
    return true;
  }

  async #runExtra(command: ExtraCommand, args: readonly string[]): Promise<LineResult> {
    const required = command.arguments.filter(({ syntax }) => syntax.startsWith("<")).length;
    if (args.length < required || args.length > command.arguments.length) {
      return this.#wrong(`wrong number of arguments. Usage: ${usageOf(command)}`);
    }
    let isWaiting = true;
    const result = await this.#perform(async () => {
      const reply = await command.run(args.map((argument) => argument.toLowerCase()));
      if (isWaiting) this.#printReply(reply);
    });
    isWaiting = false;
    return result;
  }

  async #perform(work: () => Promise<void>): Promise<LineResult> {
    const startMs = this.#parts.nowMs();
    const cancelled = new Promise<"cancelled">((resolve) => {
      this.#cancel = () => resolve("cancelled");
    });
    try {
      const outcome = await Promise.race([work(), cancelled]);
      if (outcome === "cancelled") this.#parts.print("(cancelled; if it was a change, it may still happen)");
      return "done";
    } catch (error) {
      if (error instanceof UsageError) return this.#wrong(error.message);
      if (this.#parts.asJson !== true) return this.#wrong(failureText(error));
      this.#parts.print(JSON.stringify(failureJson(error, this.#lineNumber)));
      return "failed";
    } finally {
      this.#cancel = undefined;
      if (this.#timing) this.#parts.print(`(${(this.#parts.nowMs() - startMs).toFixed(2)} ms)`);
    }
  }

  async #answer(action: Action): Promise<void> {
    this.#client ??= await this.#connected();
    let reply = await action({
      client: this.#client,
      readInput: undefined,
      warn: (text) => this.#complain(text),
      ask: this.#parts.ask,
      askSecret: this.#parts.askSecret,
    });
    this.#show(reply);
    while (reply.next !== undefined) {
      reply = await reply.next();
      this.#show(reply);
    }
  }

  #show(reply: Reply): void {
    // After a cancellation the client is closed, and a late reply is not wanted.
    if (this.#client !== undefined) this.#printReply(reply);
  }

  #printReply(reply: Reply): void {
    this.#parts.print(
      this.#parts.asJson === true ? JSON.stringify(reply.json()) : shownText(reply, this.#parts.look),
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
    this.#complain(`error: ${where}${message}`);
    return "failed";
  }
}

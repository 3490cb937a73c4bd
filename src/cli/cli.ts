import type { Client, ClientOptions } from "../client/client.ts";
import { selectDatabase } from "../client/select-database.ts";
import { assert } from "../lib/assert.ts";
import { utf8 } from "../lib/bytes.ts";
import { commandPrefix } from "../lib/own-command.ts";
import { printableJson } from "../lib/printable-text.ts";
import { withoutUrlPassword } from "../lib/url-password.ts";
import { JobError } from "../migration/job.ts";
import { UsageError } from "./command.ts";
import { parseLine, type Settings, shellWord } from "./command-parser.ts";
import { type AskSecret, clientOptions } from "./connection-options.ts";
import { checkEncoding, checkNpmFlags } from "./damaged-arguments.ts";
import { COMMAND_EXIT_CODES } from "./exit-codes.ts";
import { failureJson, failureText } from "./failure.ts";
import { wrapped } from "./layout.ts";
import type { Look } from "./look.ts";
import { logIn } from "./password-file.ts";
import { type Reply, shownText } from "./reply.ts";
import { type JobHost, runJob } from "./run-job.ts";
import { watch } from "./watch.ts";

/** The process around a command. */
export interface Surroundings {
  readonly variables: Readonly<Record<string, string | undefined>>;
  readonly look: Look;
  connect(options: ClientOptions): Promise<Client>;
  /** Reads all of standard input. */
  readInput(): Promise<Uint8Array>;
  writeOut(bytes: Uint8Array): void;
  /** Resolves once the reader has taken what was written. */
  flush(): Promise<void>;
  wait(ms: number): Promise<void>;
  writeError(text: string): void;
  /** Asks the user; `undefined` without a terminal. */
  readonly ask?: ((question: string) => Promise<string>) | undefined;
  readonly askSecret?: AskSecret;
  /** Only long commands need it. */
  readonly jobHost?: () => Promise<JobHost>;
}

/** Runs one command line, and returns the exit code. */
export async function runOnce(args: readonly string[], around: Surroundings): Promise<number> {
  const { variables } = around;
  const surface = variables.FLOTILLA_COMMAND === undefined ? "cli" : "flotilla";
  const parsed = parseLine(args.map(shellWord), surface, commandPrefix("", variables));
  if (parsed.kind === "usage") return usage(parsed.message, around);
  if (parsed.kind === "text") {
    around.writeOut(utf8(`${parsed.text}\n`));
    return COMMAND_EXIT_CODES.ok;
  }
  const say = (text: string): void => around.writeError(`${wrapped(text, around.look.columns)}\n`);
  try {
    checkNpmFlags(variables);
    checkEncoding(args, variables, say);
    if (parsed.settings.json === true && parsed.settings.raw === true) {
      throw new UsageError("--json and --raw exclude each other.");
    }
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    return usage(error.message, around);
  }
  const show = (reply: Reply): void => around.writeOut(rendered(reply, parsed.settings, around.look));
  const showAndFlush = (reply: Reply): Promise<void> => {
    show(reply);
    return around.flush();
  };
  const fail = (error: unknown): void => {
    if (parsed.settings.json === true) around.writeOut(utf8(`${printableJson(failureJson(error))}\n`));
    else say(`error: ${failureText(error)}`);
  };
  const { keyspace, json: asJson = false } = parsed.settings;
  // A command that needs no cluster, such as `backup --verify`, must not ask for a password.
  let options: ClientOptions | undefined;
  const connect = async (): Promise<Client> => {
    options ??= await clientOptions(parsed.settings, variables, around.askSecret);
    return await logIn(around.connect, options);
  };
  try {
    if ("job" in parsed.action) {
      assert(around.jobHost !== undefined, "a long command needs a host");
      const { ask, askSecret, writeError } = around;
      const parts = { asJson, ask, askSecret, connect, keyspace, variables, warn: say, writeError };
      const reply = await runJob(parsed.action, parsed.options, await around.jobHost(), {
        ...parts,
        show: showAndFlush,
      });
      if (reply === undefined) return COMMAND_EXIT_CODES.ok;
      show(reply);
      return exitCodeOf(reply);
    }
    if (keyspace !== undefined && !parsed.command.takesKeys && !parsed.command.usesKeyspace)
      throw new UsageError(`${parsed.command.name} takes no --keyspace, because it does not work on keys.`);
    const client = await connect();
    try {
      const inKeyspace = keyspace === undefined ? client : await selectDatabase(client, keyspace);
      let reply = await parsed.action({
        client: inKeyspace,
        isOnTerminal: around.look.tables,
        readInput: around.readInput,
        warn: say,
        ask: around.ask,
        askSecret: around.askSecret,
      });
      if (reply.again !== undefined) {
        const screen = around.look.tables && parsed.settings.json !== true ? around.look : undefined;
        await watch(reply, { ...around, screen, show, fail, write: (text) => around.writeOut(utf8(text)) });
        return COMMAND_EXIT_CODES.ok;
      }
      show(reply);
      while (reply.next !== undefined) {
        // Fetch the next part only once the reader has taken this one.
        await around.flush();
        reply = await reply.next();
        show(reply);
      }
      if (reply.notice !== undefined && parsed.settings.json !== true) {
        await around.flush();
        around.writeError(`${reply.notice}\n`);
      }
      return exitCodeOf(reply);
    } finally {
      client.close();
    }
  } catch (error) {
    if (error instanceof UsageError) return usage(error.message, around);
    fail(error);
    if (error instanceof JobError && error.code === "INTERRUPTED") return COMMAND_EXIT_CODES.interrupted;
    return parsed.command.failureExitCode ?? COMMAND_EXIT_CODES.failed;
  }
}

const exitCodeOf = (reply: Reply): number =>
  reply.exitCode ?? (reply.ok ? COMMAND_EXIT_CODES.ok : COMMAND_EXIT_CODES.failed);

function rendered(reply: Reply, settings: Settings, look: Look): Uint8Array {
  if (settings.json === true) return utf8(`${printableJson(reply.json())}\n`);
  if (settings.raw === true && reply.raw !== undefined) return reply.raw();
  return utf8(`${shownText(reply, look)}\n`);
}

function usage(message: string, around: Surroundings): number {
  around.writeError(
    message.startsWith("Usage:") ? `${message}\n` : `error: ${withoutUrlPassword(message)}\n`,
  );
  return COMMAND_EXIT_CODES.usage;
}

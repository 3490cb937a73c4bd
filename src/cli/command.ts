/**
 * What a command of the REPL and of `flotilla` consists of. Each file in `commands/` has those of one
 * subject.
 */

import type { Client } from "../client/client.ts";
import type { Job } from "../migration/job.ts";
import type { Reply } from "./reply.ts";

export interface Command<Planned = Action> {
  readonly name: string;
  readonly alias?: string;
  /** As help shows them: `<key>` is required, `[prefix]` is optional, `<pairs...>` takes all that follow. */
  readonly arguments: readonly CommandArgument[];
  readonly options: readonly CommandOption[];
  /**
   * The command's line in the list of commands: at most 46 characters, so that it fits a terminal of 80
   * columns.
   */
  readonly summary: string;
  /** More about it, for its own help: lines of at most 80 characters. */
  readonly details?: readonly string[];
  readonly examples: readonly string[];
  /** Whether arguments are keys, which Tab then completes. */
  readonly takesKeys: boolean;
  /** The command accepts `--keyspace` without `takesKeys`. A job checks that option itself. */
  readonly usesKeyspace?: true;
  /** The exit code if the connection or a request fails; default 1. */
  readonly failureExitCode?: number;
  /** Checks the arguments before any node is asked, so that a mistake costs nothing. Throws `UsageError`. */
  plan(args: readonly Uint8Array[], options: Options): Planned;
}

export interface CommandArgument {
  readonly syntax: string;
  readonly summary: string;
  /** All values that it can have. */
  readonly choices?: readonly string[];
}

export interface CommandOption {
  readonly flags: string;
  readonly summary: string;
  /** The REPL does not have it. */
  readonly cliOnly?: true;
  /** It may be given several times, and its value is an array. */
  readonly isRepeatable?: true;
}

/** The options of a command line: a flag without a value is `true`. */
export type Options = Readonly<Record<string, Uint8Array | Uint8Array[] | true | undefined>>;

export type Action = (context: CommandContext) => Promise<Reply>;

/** What a command can reach. */
export interface CommandContext {
  readonly client: Client;
  /** The reply goes to a terminal, so a long one may be cut. */
  readonly isOnTerminal?: boolean;
  /** Reads all of standard input; `undefined` in the REPL, whose commands may come from there. */
  readonly readInput: (() => Promise<Uint8Array>) | undefined;
  /** Prints a line beside the reply, which stays as it is. */
  readonly warn: (text: string) => void;
  /** Asks the user, and resolves with the answer; `undefined`: there is no terminal. */
  readonly ask: ((question: string) => Promise<string>) | undefined;
  /** The same, without showing the answer. */
  readonly askSecret?: ((question: string) => Promise<string>) | undefined;
}

/** A long command, which runs only in a shell. It may also throw `JobError` and `FileError`. */
export interface JobAction {
  /** `undefined`: the job has shown all of its output. */
  job(context: JobContext): Promise<Reply | undefined>;
}

export interface JobContext extends Job, Pick<CommandContext, "ask" | "askSecret"> {
  /** A client of the default keyspace, which is closed after the job. */
  connect(): Promise<Client>;
  /** Prints a reply before the job ends. Resolves when the reader has taken it. */
  show(reply: Reply): Promise<void>;
  /** The value of `--keyspace`. */
  readonly keyspace: string | undefined;
  readonly variables: Readonly<Record<string, string | undefined>>;
}

/** The command line is wrong; the message is a sentence for the user. */
export class UsageError extends Error {
  override readonly name = "UsageError";
}

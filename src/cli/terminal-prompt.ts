/**
 * The terminal of the prompt: `node:readline` for editing, and on top of it a hint behind the cursor, a
 * search in the history (Ctrl-R), and Ctrl-C, which cancels the command that runs, or else ends
 * subscriptions.
 */
import { createInterface, type Interface, type Key } from "node:readline";
import { hintFor } from "./hints.ts";
import { HISTORY_LINES_MAX, mayContainSecret, readHistory, writeHistory } from "./history.ts";
import type { Repl } from "./repl.ts";
import { markInvalid } from "./script-lines.ts";

const COMPLETION_WAIT_MS = 300;
const CLEAR_TO_END = "\x1b[K";
const CLEAR_BELOW = "\x1b[J";
const DIM = "\x1b[2m";
const PLAIN = "\x1b[22m";

/**
 * The parts of readline that its types leave out. They are the same in Node and Bun, and used by other
 * prompts too.
 */
interface Editor extends Interface {
  line: string;
  cursor: number;
  /** How many rows the cursor was below the prompt when the line was last drawn. */
  prevRows: number;
  readonly history: readonly string[];
  _ttyWrite(text: string | undefined, key: Key): void;
  _refreshLine(): void;
}

/** What Ctrl-R looks for, and where it is in the history; -1: nowhere. */
interface Search {
  readonly query: string;
  readonly at: number;
  readonly lineBefore: string;
}

export class TerminalPrompt {
  readonly #editor: Editor;
  readonly #repl: Repl;
  readonly #waiting: string[] = [];
  readonly #left = Promise.withResolvers<void>();
  #isRunning = false;
  #isClosed = false;
  #search: Search | undefined;
  /** Gets the next line: a question was asked. */
  #answer: ((line: string) => void) | undefined;
  /**
   * What was typed in answer to a question about a secret. It must not get into the editor, which has a
   * history.
   */
  #secret: string | undefined;

  constructor(repl: Repl, historyPath: string) {
    this.#repl = repl;
    this.#editor = createInterface({
      input: process.stdin,
      output: process.stdout,
      history: readHistory(historyPath),
      historySize: HISTORY_LINES_MAX,
      removeHistoryDuplicates: true,
      completer: (line: string, done: (error: null, result: [string[], string]) => void) => {
        void this.#complete(line).then((result) => {
          process.stdout.write(CLEAR_TO_END);
          done(null, result);
          this.#showHint();
        });
      },
    }) as Editor;
    const write = this.#editor._ttyWrite.bind(this.#editor);
    this.#editor._ttyWrite = (text, key) => this.#onKey(text, key, write);
    this.#editor.on("history", (lines: string[]) => {
      if (this.#answer !== undefined || mayContainSecret(lines[0] ?? "")) lines.shift();
      writeHistory(historyPath, lines);
    });
    this.#editor.on("line", (line) => this.#onLine(line));
    this.#editor.on("SIGINT", () => this.#onInterrupt());
    this.#editor.on("close", () => this.#onClose());
  }

  /** Runs the lines in order, one at a time. Resolves when the user leaves. */
  converse(): Promise<void> {
    this.#prompt();
    return this.#left.promise;
  }

  /** Asks a question; Ctrl-C answers it with nothing. */
  ask(question: string): Promise<string> {
    return new Promise((resolve) => {
      this.#answer = resolve;
      this.#editor.setPrompt(question);
      this.#editor.prompt();
    });
  }

  /** The same, without showing the answer. */
  askSecret(question: string): Promise<string> {
    return new Promise((resolve) => {
      this.#answer = resolve;
      this.#secret = "";
      process.stdout.write(question);
    });
  }

  /** Lets `write` print above the line that the user is typing, as for a message of a subscription. */
  aboveInput(write: () => void): void {
    if (this.#isRunning || this.#isClosed) {
      write();
      return;
    }
    const { rows } = this.#editor.getCursorPos();
    process.stdout.write(`${rows > 0 ? `\x1b[${rows}A` : ""}\r${CLEAR_BELOW}`);
    write();
    if (this.#search === undefined) this.#editor.setPrompt(this.#repl.prompt);
    this.#editor.prevRows = 0;
    this.#editor._refreshLine();
  }

  #prompt(): void {
    if (this.#isClosed) return;
    this.#editor.setPrompt(this.#repl.prompt);
    this.#editor.prompt();
  }

  #onLine(line: string): void {
    const answer = this.#answer;
    this.#answer = undefined;
    if (answer !== undefined) answer(line);
    else {
      this.#waiting.push(line);
      if (!this.#isRunning) void this.#runAll();
    }
  }

  async #runAll(): Promise<void> {
    this.#isRunning = true;
    for (let line = this.#waiting.shift(); line !== undefined; line = this.#waiting.shift()) {
      const result = await this.#repl.run(markInvalid(line));
      if (result === "exit") this.#editor.close();
      const reason = result === "failed" ? this.#repl.reasonToStop(line) : undefined;
      if (reason !== undefined && this.#waiting.length > 0) {
        this.#waiting.length = 0;
        process.stderr.write(`skipped the remaining lines: they ${reason}\n`);
      }
      if (this.#isClosed) return;
    }
    this.#isRunning = false;
    this.#prompt();
  }

  #onInterrupt(): void {
    this.#waiting.length = 0;
    if (this.#isRunning) {
      process.stdout.write("\n");
      this.#repl.cancel();
      this.#secret = undefined;
      this.#answer?.("");
      this.#answer = undefined;
      return;
    }
    const isIdle = !this.#repl.stopListening() && this.#editor.line === "";
    process.stdout.write(isIdle ? "\n(type exit or press Ctrl-D to leave)\n" : "^C\n");
    this.#setLine("");
    this.#prompt();
  }

  /** Ctrl-D, `exit`, or the terminal is gone. */
  #onClose(): void {
    this.#isClosed = true;
    this.#repl.cancel();
    process.stdout.write("\n");
    this.#left.resolve();
  }

  #onKey(text: string | undefined, key: Key, write: (text: string | undefined, key: Key) => void): void {
    // The hint of the last key must not stay on the screen.
    process.stdout.write(CLEAR_TO_END);
    if (this.#secret !== undefined && this.#hides(text, key)) return;
    if (this.#search !== undefined && this.#searches(text, key)) return;
    if (key.ctrl === true && key.name === "r" && !this.#isRunning) {
      this.#find("", 0, this.#editor.line);
      return;
    }
    write(text, key);
    // The completions of Tab arrive later.
    if (key.name !== "tab") this.#showHint();
  }

  /** Takes a key of a secret. `false`: the key has another meaning. */
  #hides(text: string | undefined, key: Key): boolean {
    const secret = this.#secret!;
    if (key.name === "return" || key.name === "enter") {
      this.#secret = undefined;
      process.stdout.write("\n");
      this.#onLine(secret);
    } else if (key.name === "backspace") this.#secret = [...secret].slice(0, -1).join("");
    else if (key.ctrl === true) return false;
    else if (text !== undefined && /^[^\p{Cc}]+$/u.test(text)) this.#secret = secret + text;
    return true;
  }

  #showHint(): void {
    const { line, cursor } = this.#editor;
    if (this.#isClosed || this.#isRunning || this.#answer !== undefined || cursor !== line.length) return;
    const hint = this.#repl.showsHints ? hintFor(line, this.#repl.commands) : "";
    const room = (process.stdout.columns ?? 80) - this.#editor.getCursorPos().cols - 1;
    if (hint === "" || room < 8) return;
    const shown = hint.length <= room ? hint : `${hint.slice(0, room - 1)}…`;
    process.stdout.write(`${DIM}${shown}${PLAIN}\x1b[${shown.length}D`);
  }

  /**
   * Handles a key while the history is searched. `false`: the key ends the search, and still does what it
   * always does.
   */
  #searches(text: string | undefined, key: Key): boolean {
    const { query, at, lineBefore } = this.#search!;
    if (key.ctrl === true && key.name === "r") this.#find(query, at + 1, lineBefore);
    else if (key.name === "backspace") this.#find(query.slice(0, -1), 0, lineBefore);
    else if (key.name === "escape" || (key.ctrl === true && (key.name === "g" || key.name === "c"))) {
      this.#endSearch(lineBefore);
    } else if (text !== undefined && key.ctrl !== true && key.meta !== true && /^[^\p{Cc}]+$/u.test(text)) {
      this.#find(query + text, Math.max(at, 0), lineBefore);
    } else {
      this.#endSearch(this.#editor.line);
      return false;
    }
    return true;
  }

  /**
   * Shows the first line of the history with `query`, from the index `from` on: the newest line is the first.
   */
  #find(query: string, from: number, lineBefore: string): void {
    const { history } = this.#editor;
    const found =
      query === "" ? -1 : history.findIndex((line, index) => index >= from && line.includes(query));
    // Without an older match, the last one stays.
    const at = found < 0 && from > 0 && history[from - 1]?.includes(query) === true ? from - 1 : found;
    this.#search = { query, at, lineBefore };
    this.#editor.setPrompt(
      `${at < 0 && query !== "" ? "not in the history" : "search the history"}: ${query}  `,
    );
    this.#setLine(history[at] ?? "");
    this.#editor._refreshLine();
  }

  #endSearch(line: string): void {
    this.#search = undefined;
    this.#editor.setPrompt(this.#repl.prompt);
    this.#setLine(line);
    this.#editor._refreshLine();
  }

  #setLine(line: string): void {
    this.#editor.line = line;
    this.#editor.cursor = line.length;
  }

  /** The completions for Tab; none if the cluster takes too long. */
  #complete(line: string): Promise<[string[], string]> {
    const nothing = new Promise<[string[], string]>((resolve) => {
      setTimeout(() => resolve([[], line]), COMPLETION_WAIT_MS);
    });
    return Promise.race([this.#repl.complete(line), nothing]);
  }
}

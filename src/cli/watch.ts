/** `--watch`: repeats a request until the process ends. */
import { failureText } from "./failure.ts";
import { wrapped } from "./layout.ts";
import type { Look } from "./look.ts";
import { type Reply, shownText } from "./reply.ts";

const CLEAR_SCREEN = "\x1b[2J";
const HOME = "\x1b[H";
const CLEAR_LINE = "\x1b[K";
const CLEAR_BELOW = "\x1b[J";

export interface WatchParts {
  /** The size of the terminal; `undefined`: replies and failures follow each other. */
  readonly screen: Look | undefined;
  show(reply: Reply): void;
  fail(error: unknown): void;
  write(text: string): void;
  flush(): Promise<void>;
  wait(ms: number): Promise<void>;
}

/**
 * Shows the first reply, and asks again and again. On a terminal, the beginning of each reply takes the place
 * of the one before. After a failure, the last reply stays, below the error.
 */
export async function watch(first: Reply, parts: WatchParts): Promise<void> {
  const { screen, write } = parts;
  if (screen !== undefined) write(CLEAR_SCREEN);
  let last = first;
  const show = (): void => {
    if (screen === undefined) parts.show(last);
    else write(screenOf(shownText(last, screen), screen.rows));
  };
  const fail = (error: unknown): void => {
    if (screen === undefined) parts.fail(error);
    else {
      const text = `error: ${failureText(error)}\n\nThe last response was:`;
      write(screenOf(`${wrapped(text, screen.columns)}\n\n${shownText(last, screen)}`, screen.rows));
    }
  };
  show();
  for (let again = first.again; again !== undefined; again = last.again) {
    await parts.flush();
    await parts.wait(again.afterMs);
    try {
      last = await again.ask();
      show();
    } catch (error) {
      fail(error);
    }
  }
}

/** The lines that fit the terminal, and how many do not. */
function screenOf(text: string, rows = Number.POSITIVE_INFINITY): string {
  const lines = text.split("\n");
  const shown = lines.length < rows ? lines : lines.slice(0, Math.max(1, rows - 2));
  const hidden = lines.length - shown.length;
  if (hidden > 0) shown.push(`... and ${hidden} more lines`);
  return `${HOME}${shown.map((line) => `${line}${CLEAR_LINE}\n`).join("")}${CLEAR_BELOW}`;
}

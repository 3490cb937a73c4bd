/**
 * Shows the progress in one line. On a terminal it is rewritten in place, elsewhere each update is a new
 * line.
 */
export interface Progress {
  show(line: string): void;
  /** Keeps the last line. Later output starts on a new line. */
  finish(): void;
}

/** `stream` is standard error, usually. */
export function createProgress(stream: { readonly isTTY?: boolean; write(text: string): unknown }): Progress {
  if (stream.isTTY !== true) return { show: (line) => void stream.write(`${line}\n`), finish: () => {} };
  let shown = false;
  return {
    show(line) {
      // Moves to the first column, writes the text, and clears the rest of a longer line.
      stream.write(`\r${line}\u001b[K`);
      shown = true;
    },
    finish() {
      if (shown) stream.write("\n");
      shown = false;
    },
  };
}

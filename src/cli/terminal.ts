import pc from "picocolors";
import type { Look } from "./look.ts";

/** Tables and colors for a terminal, plain lines for a file or pipe. */
export function lookOf(output: NodeJS.WriteStream): Look {
  const isTerminal = output.isTTY === true;
  return {
    tables: isTerminal,
    colors: isTerminal && pc.isColorSupported,
    // A terminal without a size reports 0.
    get columns() {
      return (isTerminal && output.columns) || undefined;
    },
    get rows() {
      return (isTerminal && output.rows) || undefined;
    },
  };
}

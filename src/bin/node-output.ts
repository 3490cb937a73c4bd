import { consoleLog } from "../env/console-log.ts";
import type { Log, LogFormat, LogLevel } from "../env/env.ts";
import { LineOutput } from "../env/line-output.ts";
import { logLine } from "../env/log-line.ts";

/** Everything that a node prints: its log, and the messages for its operator, which no log level hides. */
export interface NodeOutput extends Log {
  /** Writes to standard output. Only JSON has the fields. */
  print(text: string, fields?: Readonly<Record<string, unknown>>): void;
  /** Writes to standard error. */
  complain(text: string, level?: LogLevel): void;
}

/** `printsFields`: `--json`, which replaces the text on standard output with its fields. */
export function nodeOutput(logLevel: LogLevel, format: LogFormat = "text", printsFields = false): NodeOutput {
  const standardOutput = new LineOutput(1);
  const standardError = new LineOutput(2);
  standardOutput.format = format;
  standardError.format = format;
  const write = (lines: string, level: LogLevel): void => standardError.write(lines, level);
  return {
    ...consoleLog(logLevel, write, format),
    print(text, fields) {
      if (format === "json") standardOutput.write(logLine(format, "info", text, fields));
      else standardOutput.write(`${printsFields ? JSON.stringify(fields) : text}\n`);
    },
    complain(text, level = "error") {
      write(format === "json" ? logLine(format, level, text) : `${text}\n`, level);
    },
  };
}

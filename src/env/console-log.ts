import { LOG_LEVELS, type Log, type LogFormat, type LogLevel } from "./env.ts";
import { LineOutput } from "./line-output.ts";
import { logLine } from "./log-line.ts";

/**
 * Writes one line per event: `2026-01-31T12:00:00.000Z warn cannot reach n2 address=127.0.0.1:7002`. Lines
 * below `level` cost nothing. `write` gets whole lines. By default they go to standard error.
 */
export function consoleLog(
  level: LogLevel,
  write: (line: string, level: LogLevel) => void = toStandardError(),
  format: LogFormat = "text",
): Log {
  const lowest = LOG_LEVELS.indexOf(level);
  const line = (of: LogLevel): Log["info"] =>
    LOG_LEVELS.indexOf(of) < lowest
      ? nothing
      : (message, fields) => write(logLine(format, of, message, fields), of);
  return { debug: line("debug"), info: line("info"), warn: line("warn"), error: line("error") };
}

function nothing(): void {}

function toStandardError(): (line: string) => void {
  const output = new LineOutput(2);
  return (line) => output.write(line);
}

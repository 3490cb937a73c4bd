import { jsonLinesOutput } from "./json-lines.ts";
import type { OutputFormat } from "./output.ts";
import { RdbOutput } from "./rdb-output.ts";

export interface ExportFormat {
  /** The value of `--format`. */
  readonly name: string;
  /** The files that get this format unless `--format` says otherwise. */
  readonly pattern: RegExp;
  readonly output: OutputFormat;
}

export const EXPORT_FORMATS: readonly ExportFormat[] = [
  { name: "jsonl", pattern: /\.(jsonl|ndjson)$/i, output: jsonLinesOutput },
  { name: "rdb", pattern: /\.rdb$/i, output: (file, job) => new RdbOutput(file, job) },
];

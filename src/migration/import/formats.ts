import { csvSource } from "./csv.ts";
import { jsonSource } from "./json.ts";
import { readRdbFile } from "./redis/rdb-source.ts";
import type { Source } from "./source.ts";

export interface ImportFormat {
  /** The value of `--format`. */
  readonly name: string;
  /**
   * The locations that have this format unless `--format` says otherwise. The first format that matches
   * counts.
   */
  readonly pattern: RegExp;
  readonly source: Source;
}

export const IMPORT_FORMATS: readonly ImportFormat[] = [
  { name: "jsonl", pattern: /\.(jsonl|ndjson)$/i, source: jsonSource("jsonl") },
  { name: "json", pattern: /\.json$/i, source: jsonSource("json") },
  { name: "csv", pattern: /\.(csv|tsv)$/i, source: csvSource },
  // The source explains what to do with a compressed file, or one of commands.
  { name: "rdb", pattern: /\.(rdb|aof)(\.[\w.-]+)?$|\.(redis|resp)$/i, source: readRdbFile },
];

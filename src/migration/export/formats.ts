import { Refusal } from "../items.ts";
import { jsonLinesOutput } from "./json-lines.ts";
import type { Output, OutputFormat } from "./output.ts";
import { RdbOutput } from "./rdb-output.ts";

export interface ExportFormat {
  /** The value of `--format`. */
  readonly name: string;
  /** The files that get this format unless `--format` says otherwise. */
  readonly pattern: RegExp;
  readonly output: OutputFormat;
}

/** Redis would refuse the whole file because of one vector set without a graph. */
class FileForRedis extends RdbOutput {
  override write(item: Parameters<Output["write"]>[0]): void | Promise<void> {
    if (item.kind === "key" && item.value.type === "vectorset")
      throw new Refusal("an RDB file cannot hold a vector set; use export --follow, or JSON Lines");
    return super.write(item);
  }
}

export const EXPORT_FORMATS: readonly ExportFormat[] = [
  { name: "jsonl", pattern: /\.(jsonl|ndjson)$/i, output: jsonLinesOutput },
  { name: "rdb", pattern: /\.rdb$/i, output: (file, job) => new FileForRedis(file, job) },
];

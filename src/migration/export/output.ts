import type { Keyspace } from "../../../protocol/messages.ts";
import type { FileHandle } from "../../env/env.ts";
import type { RdbValue } from "../../redis/rdb/value.ts";
import type { IndexItem, KeyItem, KeyspaceItem, LibraryItem } from "../items.ts";
import type { Job } from "../job.ts";

export interface ExportedKey extends KeyItem {
  readonly value: RdbValue;
}

/**
 * Starts to write a format into a new, empty file. The exporter syncs, closes and renames the file, or
 * removes it after a failure.
 */
export type OutputFormat = (file: FileHandle, job: Job) => Output;

export interface Output {
  /** Why the format cannot hold a keyspace other than the default one; `undefined`: it can. */
  reasonToOmit(keyspace: Keyspace): string | undefined;
  /**
   * Libraries come first. Then each keyspace, the default one first, has a `KeyspaceItem` and its keys. If
   * a key cannot be written, the output takes back what it has written of that key and throws; the exporter
   * may then go on.
   */
  write(item: ExportedKey | KeyspaceItem | LibraryItem): void | Promise<void>;
  /** Follows the keys of the index's keyspace. Missing if the format cannot hold a search index. */
  writeIndex?(index: IndexItem): void;
  /** Writes the end of the file, and all that is buffered. */
  finish(): void | Promise<void>;
}

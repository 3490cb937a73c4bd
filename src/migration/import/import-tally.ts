import type { KeyItem } from "../items.ts";
import type { Job } from "../job.ts";
import { RepeatedKeys } from "./repeated-keys.ts";

export interface SampleKey {
  readonly keyspace: string;
  readonly key: Uint8Array;
  readonly type: string;
  /** Only of a short string. */
  readonly value: Uint8Array | undefined;
  readonly expiresAtMs: number | undefined;
}

type KeyListener = (item: KeyItem, isWritten: boolean) => void;

const SAMPLE_KEYS = 10;
const SAMPLE_BYTES_MAX = 1024;

/** What an import has done, or would do. */
export class ImportTally {
  written = 0;
  existing = 0;
  /** The part of `existing` that repeats an earlier key of the file. */
  repeated = 0;
  expired = 0;
  excluded = 0;
  readonly libraries = { written: 0, existing: 0 };
  readonly indexes = { written: 0, existing: 0 };
  /** The written keys by keyspace and type. */
  readonly keyspaces = new Map<string, Record<string, number>>();
  /** The first written keys. */
  readonly sample: SampleKey[] = [];
  readonly repeats: RepeatedKeys;
  readonly #onKey: KeyListener | undefined;

  constructor(job: Job, onKey?: KeyListener) {
    this.#onKey = onKey;
    this.repeats = new RepeatedKeys(job);
  }

  count(keyspace: string, item: KeyItem, type: string, isWritten: boolean): void {
    const { key, value, expiresAtMs } = item;
    this.#onKey?.(item, isWritten);
    if (!isWritten) {
      this.existing++;
      if (this.repeats.has(item)) this.repeated++;
      return;
    }
    if (this.written++ < SAMPLE_KEYS)
      this.sample.push({
        keyspace,
        key,
        type,
        value: value.type === "string" && value.bytes.length <= SAMPLE_BYTES_MAX ? value.bytes : undefined,
        expiresAtMs,
      });
    let types = this.keyspaces.get(keyspace);
    if (types === undefined) {
      types = {};
      this.keyspaces.set(keyspace, types);
    }
    types[type] = (types[type] ?? 0) + 1;
  }
}

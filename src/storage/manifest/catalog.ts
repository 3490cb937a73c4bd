import type { StoredFile } from "../files/stored-file.ts";
import type { Levels } from "../levels.ts";
import { isShortage } from "../storage-error.ts";
import type { ManifestState, ManifestWriter, TableMeta } from "./manifest.ts";

/** How far the tables reach: their highest sequence number, and the last log record that is in them. */
export interface Flushed {
  readonly lastSequence: number;
  readonly flushedRecord: number;
}

/** What the catalog needs of the engine. */
export interface CatalogHost {
  /**
   * The disk is full: resolves when the write should be tried again, rejects with `error` if the store is
   * closing.
   */
  retryAfter(error: unknown): Promise<void>;
  /** Throws if the engine has failed: then nothing more is written. */
  checkAlive(): void;
  /** Called when an edit is durable. */
  written(): void;
}

/**
 * The set of tables, in the manifest on disk and in the levels that readers use (LevelDB: `VersionSet`). It
 * also gives out file numbers. Changes are made one at a time, and each is durable before it is visible.
 */
export class Catalog {
  readonly #manifest: ManifestWriter;
  readonly #levels: Levels;
  readonly #manifestBytes: number;
  readonly #host: CatalogHost;
  #nextFileNumber: number;
  #flushed: Flushed;
  /** The latest change; the next one waits for it. */
  #lastChange: Promise<void> = Promise.resolve();
  /**
   * A fault is final, and the next change starts before the engine learns of it. After a failed switch
   * `CURRENT` may name either manifest, so an edit of the old one could remove tables that the new one needs.
   */
  #failure: { readonly error: unknown } | undefined;
  #isManifestDamaged = false;

  /** `manifestBytes`: length at which the manifest is replaced by a new one. */
  constructor(
    manifest: ManifestWriter,
    levels: Levels,
    state: ManifestState,
    manifestBytes: number,
    host: CatalogHost,
  ) {
    this.#manifest = manifest;
    this.#levels = levels;
    this.#manifestBytes = manifestBytes;
    this.#host = host;
    this.#nextFileNumber = state.nextFileNumber;
    this.#flushed = state;
  }

  get flushedRecord(): number {
    return this.#flushed.flushedRecord;
  }

  /** The state in the manifest, as of the last visible change. */
  get state(): ManifestState {
    const { lastSequence, flushedRecord } = this.#flushed;
    const tables = this.#levels.metas.flat();
    return { nextFileNumber: this.#nextFileNumber, lastSequence, flushedRecord, tables };
  }

  /** A file number that was never used. */
  newFileNumber(): number {
    return this.#nextFileNumber++;
  }

  /**
   * Makes a change of the tables durable, then visible; `flushed` says how far the tables reach now. While
   * the disk is full it waits. Rejects with `FAILED` after a failed sync, as do all later changes.
   */
  change(added: readonly TableMeta[], removed: readonly number[], flushed?: Flushed): Promise<void> {
    return this.#enqueue(() => this.#change(added, removed, flushed));
  }

  get manifestFiles(): StoredFile[] {
    return this.#manifest.files;
  }

  /**
   * Replaces a damaged manifest. If the disk is full, the next change does that. Rejects as `change` does.
   */
  replaceManifest(): Promise<void> {
    return this.#enqueue(() => {
      this.#host.checkAlive();
      this.#isManifestDamaged = true;
      return this.#replaceManifest();
    });
  }

  #enqueue(work: () => Promise<void>): Promise<void> {
    const change = this.#lastChange.then(() => {
      if (this.#failure !== undefined) throw this.#failure.error;
      return work();
    });
    this.#lastChange = change.catch((error: unknown) => {
      if (!isShortage(error)) this.#failure ??= { error };
    });
    return change;
  }

  /** Confirms the last edit before `close`; see `ManifestWriter.confirmLastEdit`. Errors are ignored. */
  async confirmLastEdit(): Promise<void> {
    try {
      await this.#manifest.confirmLastEdit(this.state);
    } catch {
      // Every edit that counts was synced before.
    }
  }

  close(): void {
    this.#manifest.close();
  }

  async #change(
    added: readonly TableMeta[],
    removed: readonly number[],
    { lastSequence: lastFlushed, flushedRecord }: Flushed = this.#flushed,
  ): Promise<void> {
    // The sequence numbers of imported tables have passed no flush, but a restart must not use them again.
    const lastSequence = added.reduce((last, table) => Math.max(last, table.largestSequence), lastFlushed);
    for (;;) {
      this.#host.checkAlive();
      try {
        if (this.#manifest.mustBeReplaced) await this.#manifest.replace(this.newFileNumber(), this.state);
        const nextFileNumber = this.#nextFileNumber;
        await this.#manifest.append({ nextFileNumber, lastSequence, flushedRecord, added, removed });
        break;
      } catch (error) {
        if (!isShortage(error)) throw error;
        await this.#host.retryAfter(error);
      }
    }
    this.#host.written();
    this.#flushed = { lastSequence, flushedRecord };
    this.#levels.change(added, removed);
    if (this.#isManifestDamaged || this.#manifest.size >= this.#manifestBytes) await this.#replaceManifest();
  }

  async #replaceManifest(): Promise<void> {
    const number = this.newFileNumber();
    try {
      await this.#manifest.replace(number, this.state);
      this.#isManifestDamaged = false;
    } catch (error) {
      // The old manifest still counts, and the next change tries again.
      if (!isShortage(error)) throw error;
    }
  }
}

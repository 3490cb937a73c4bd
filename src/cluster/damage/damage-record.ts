/**
 * The damage that a node has found on its disk. It is stored in `damage.json`, so that a restart does not
 * hide it.
 */
import { basename } from "node:path";
import type { DamageFinding, DiskFailure } from "../../../protocol/client/damage-status.ts";
import { hasShard, type ShardRange } from "../../../protocol/shard-range.ts";
import { type Env, FileError, type FileSystem } from "../../env/env.ts";
import type { Damage } from "../../storage/storage-error.ts";
import { readJson, writeJson } from "../membership/checked-json.ts";

/** The folders of a data directory: the engines of Raft keyspaces and of leaderless ones, and the log. */
export type StoreName = "engine" | "quorum" | "raft-log";

const FILE = "damage.json";
const FORMAT = 1;
/** Per store. A failing disk may have thousands of damaged files. */
const FINDINGS_MAX = 16;

export interface StoredDamage {
  readonly findings: readonly DamageFinding[];
  /** The stores whose files are set aside, and whose data has not been copied completely yet. */
  readonly rebuilding: readonly StoreName[];
  /** The old files of `engine` may hold the last copy of some data, so its rebuild must not delete them. */
  readonly mayBeLastCopy?: true | undefined;
  /** The shards whose replicas have differed, unless a majority has agreed with this node since. */
  readonly disputedShards?: readonly number[] | undefined;
  /** `engine repair` has salvaged this member of a cluster, and the cluster metadata does not say so yet. */
  readonly isSalvaged?: boolean | undefined;
  readonly failure?: DiskFailure | undefined;
}

/** Throws `StartError` if the file itself is damaged. */
export function readDamage(fs: FileSystem, directory: string): StoredDamage {
  const path = `${directory}/${FILE}`;
  if (!fs.exists(path)) return { findings: [], rebuilding: [] };
  const { format: _, ...stored } = readJson<StoredDamage & { format: number }>(fs, path, ({ format }) => {
    if (format !== FORMAT) throw new Error(`its format is ${format ?? "missing"}, expected ${FORMAT}`);
  });
  return stored;
}

/** Replaces the file durably, or removes it if there is nothing to record. Throws `FileError`. */
export function writeDamage(fs: FileSystem, directory: string, stored: StoredDamage): void {
  const { findings, rebuilding, disputedShards = [], isSalvaged, failure } = stored;
  if (
    findings.length + rebuilding.length + disputedShards.length > 0 ||
    isSalvaged ||
    failure !== undefined
  ) {
    writeJson(fs, directory, FILE, { format: FORMAT, ...stored });
  } else {
    fs.remove(`${directory}/${FILE}`);
    fs.syncDirectorySync(directory);
  }
}

/** The record of a running node. A change takes effect even if the disk refuses it; `save` tries again. */
export class DamageRecord {
  readonly #env: Pick<Env, "fs" | "log" | "clock">;
  readonly #directory: string;
  #stored: StoredDamage;
  #isSaved = true;

  constructor(env: Pick<Env, "fs" | "log" | "clock">, directory: string) {
    this.#env = env;
    this.#directory = directory;
    this.#stored = readDamage(env.fs, directory);
  }

  get stored(): StoredDamage {
    return this.#stored;
  }

  /** A difference from the other replicas does not count. */
  hasFindings(store: StoreName): boolean {
    return this.#findingsOf(store).length > 0;
  }

  get differs(): boolean {
    return this.#stored.findings.some(({ differingShards }) => differingShards !== undefined);
  }

  /** Even a majority can be wrong, so a disputed replica may be the only correct one. */
  get mayBeLastCopy(): boolean {
    const { mayBeLastCopy = false, disputedShards = [] } = this.#stored;
    return mayBeLastCopy || disputedShards.length > 0;
  }

  /** Whether one of the shards is in `disputedShards`. */
  isDisputed(shards: ShardRange): boolean {
    return this.#stored.disputedShards?.some((shard) => hasShard(shards, shard)) === true;
  }

  isRebuilding(store: StoreName): boolean {
    return this.#stored.rebuilding.includes(store);
  }

  /** Whether the store is no complete copy of its data. */
  isDamaged(store: StoreName): boolean {
    return this.#stored.findings.some((finding) => finding.store === store) || this.isRebuilding(store);
  }

  /** Like `isDamaged`, but a difference from the other replicas does not count. */
  needsRebuild(store: StoreName): boolean {
    return this.hasFindings(store) || this.isRebuilding(store);
  }

  /** Records and logs the first damage of each file. */
  found(store: StoreName, { path, offset, what }: Damage): void {
    const name = basename(path);
    if (name === store) this.add(store, "", what);
    else this.add(store, name, `offset ${offset}: ${what}`);
  }

  /** Like `found`. `file` is empty if the finding concerns no single file. */
  add(store: StoreName, file: string, what: string): void {
    const known = this.#findingsOf(store);
    if (known.length >= FINDINGS_MAX || known.some((finding) => finding.file === file)) return;
    this.#env.log.error("found damage on the disk", { path: `${this.#directory}/${store}/${file}`, what });
    this.#append(store, file, what);
  }

  /** Makes `engine` count as damaged, so that it is rebuilt. */
  addRequest(what: string): void {
    this.#env.log.info(what);
    this.#append("engine", "", what);
  }

  /**
   * Records whether this node's replica of the shard differs from the majority. One finding lists all shards.
   */
  setDiffers(shard: number, differs: boolean): void {
    const { findings } = this.#stored;
    const known = findings.find(({ differingShards }) => differingShards !== undefined);
    const before = known?.differingShards ?? [];
    if (before.includes(shard) === differs) return;
    if (differs) this.#env.log.error("this node's replica of a shard differs from the majority", { shard });
    const differingShards = differs ? [...before, shard] : before.filter((other) => other !== shard);
    const timeMs = known?.timeMs ?? Math.round(this.#env.clock.wallMs());
    const others = findings.filter((finding) => finding !== known);
    const finding = {
      store: "engine",
      file: "",
      what: "the data differs from the majority",
      timeMs,
      differingShards,
    };
    this.#change({ findings: differingShards.length > 0 ? [...others, finding] : others });
  }

  setDisputed(shard: number, isDisputed: boolean): void {
    const { disputedShards: before = [] } = this.#stored;
    if (before.includes(shard) === isDisputed) return;
    this.#change({
      disputedShards: isDisputed ? [...before, shard] : before.filter((other) => other !== shard),
    });
  }

  /** Forgets the findings of a store, or of one of its files, because the damaged bytes are gone. */
  resolve(store: StoreName, file?: string): void {
    const { findings } = this.#stored;
    const left = findings.filter((found) => found.store !== store || (file ?? found.file) !== found.file);
    if (left.length < findings.length) this.#change({ findings: left });
  }

  /** Sets `mayBeLastCopy` until the rebuild of `engine` ends. */
  noteLastCopy(): void {
    if (!this.#stored.mayBeLastCopy) this.#change({ mayBeLastCopy: true });
  }

  /** Returns whether the record is durable. */
  setRebuilding(store: StoreName, isRebuilding: boolean): boolean {
    const others = this.#stored.rebuilding.filter((name) => name !== store);
    const ended = store === "engine" &&
      !isRebuilding && { mayBeLastCopy: undefined, disputedShards: undefined };
    if (isRebuilding !== this.isRebuilding(store))
      this.#change({ rebuilding: isRebuilding ? [...others, store] : others, ...ended });
    return this.save();
  }

  clearSalvage(): void {
    this.#change({ isSalvaged: undefined });
  }

  clearFailure(): void {
    if (this.#stored.failure !== undefined) this.#change({ failure: undefined });
  }

  /** Writes the changes that the disk has refused so far. Returns whether the record is durable. */
  save(): boolean {
    return this.#isSaved || this.#write() === undefined;
  }

  #append(store: StoreName, file: string, what: string): void {
    const timeMs = Math.round(this.#env.clock.wallMs());
    this.#change({ findings: [...this.#stored.findings, { store, file, what, timeMs }] });
  }

  #findingsOf(store: StoreName): readonly DamageFinding[] {
    return this.#stored.findings.filter(
      (found) => found.store === store && found.differingShards === undefined,
    );
  }

  #change(change: Partial<StoredDamage>): void {
    this.#stored = { ...this.#stored, ...change };
    const error = this.#write();
    if (error !== undefined) this.#env.log.warn(`cannot save ${FILE} now`, { error });
  }

  #write(): unknown {
    this.#isSaved = false;
    try {
      writeDamage(this.#env.fs, this.#directory, this.#stored);
      this.#isSaved = true;
      return undefined;
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      return error;
    }
  }
}

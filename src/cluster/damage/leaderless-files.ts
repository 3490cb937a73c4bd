/**
 * The files of the leaderless engine in a data directory.
 *
 * | name | content |
 * |---|---|
 * | `quorum/` | the engine |
 * | `quorum.json` | the actor of this node's writes; it also proves that there was an engine |
 * | `quorum.new/` | the copy of the readable rows, while a rebuild writes it |
 * | `damaged-quorum/` | the damaged engine, until the rebuild ends |
 * | `lost-quorum/` | damaged engines that may hold the last copy of a write; only the operator deletes them |
 */
import { type Env, FileError, type FileSystem } from "../../env/env.ts";
import { copyRows } from "../../leaderless/copy-rows.ts";
import { type Actor, actor } from "../../leaderless/core/version.ts";
import type { EngineFiles } from "../../leaderless/leaderless-service.ts";
import type { DurableEngine } from "../../storage/engine.ts";
import { CURRENT, filePath } from "../../storage/files/file-names.ts";
import { corrupt, type Damage, damageOf, StorageError } from "../../storage/storage-error.ts";
import type { BackgroundWork } from "../../time/background-work.ts";
import { readJson, writeJson } from "../membership/checked-json.ts";
import type { DamageRecord } from "./damage-record.ts";
import { KeptFiles } from "./kept-files.ts";

export interface LeaderlessFilesDependencies {
  readonly env: Pick<Env, "fs" | "log" | "background" | "random">;
  readonly dataDirectory: string;
  /** The actor until the first rebuild. */
  readonly firstActor: Actor;
  readonly record: DamageRecord;
  readonly background: BackgroundWork;
  readonly open: (directory: string, onDamage: (damage: Damage) => void) => Promise<DurableEngine>;
}

const ACTOR_FILE = "quorum.json";
const COPY = "quorum.new";
export const SET_ASIDE_LEADERLESS = "damaged-quorum";

/** Whether a stopped node has had a leaderless engine, unless its next start replaces that with a copy. */
export function expectsLeaderlessEngine(fs: FileSystem, dataDirectory: string): boolean {
  return fs.exists(`${dataDirectory}/${ACTOR_FILE}`) && !fs.exists(`${dataDirectory}/${COPY}`);
}

export class LeaderlessFiles implements EngineFiles {
  readonly #deps: LeaderlessFilesDependencies;
  readonly #directory: string;
  readonly #copyDirectory: string;
  readonly #actorPath: string;
  readonly #kept: KeptFiles;

  constructor(deps: LeaderlessFilesDependencies) {
    const { env, dataDirectory } = deps;
    this.#deps = deps;
    this.#directory = `${dataDirectory}/quorum`;
    this.#copyDirectory = `${dataDirectory}/${COPY}`;
    this.#actorPath = `${dataDirectory}/${ACTOR_FILE}`;
    this.#kept = new KeptFiles(env, dataDirectory, SET_ASIDE_LEADERLESS);
  }

  get exist(): boolean {
    const { fs } = this.#deps.env;
    return fs.exists(this.#directory) || fs.exists(this.#actorPath);
  }

  get actor(): Actor {
    return actor(readJson<{ actor: number }>(this.#deps.env.fs, this.#actorPath).actor);
  }

  async open(): Promise<DurableEngine | undefined> {
    const { env, record, open, firstActor } = this.#deps;
    const onDamage = (damage: Damage): void => record.found("quorum", damage);
    const current = `${this.#directory}/${CURRENT}`;
    // A crash has interrupted `replace`.
    if (!env.fs.exists(this.#directory) && env.fs.exists(this.#copyDirectory)) this.#adoptCopy();
    const hadEngine = env.fs.exists(this.#actorPath);
    try {
      // An empty engine in place of a lost one would count toward read quorums.
      if (hadEngine && !env.fs.exists(current)) throw corrupt(current, 0, "the file is missing");
      const engine = await open(this.#directory, onDamage);
      if (!hadEngine) this.#saveActor(firstActor);
      return engine;
    } catch (error) {
      const damage = damageOf(error);
      if (damage === undefined) throw error;
      onDamage(damage);
      return undefined;
    }
  }

  async copy(damaged: DurableEngine | undefined): Promise<boolean> {
    const { env, open, background } = this.#deps;
    // An actor's write stands for all its earlier writes of the key, and the copy may lack some of them.
    this.#saveActor(actor(env.random.below(2 ** 16) * 2 ** 32 + env.random.below(2 ** 32) || 1));
    for (const name of env.fs.list(this.#copyDirectory)) env.fs.remove(`${this.#copyDirectory}/${name}`);
    // Reads and scrubs find any damage of the copy again, once it is in use.
    const copy = await open(this.#copyDirectory, () => {});
    const hasFile = (table: number): boolean => env.fs.exists(filePath(this.#directory, table, "table"));
    try {
      return damaged !== undefined && (await copyRows(damaged, copy, background, hasFile));
    } catch (error) {
      const isFull = error instanceof StorageError && error.code === "READ_ONLY";
      throw isFull ? new FileError("ENOSPC", error.message, { cause: error }) : error;
    } finally {
      await copy.close();
    }
  }

  replace(isCopied: boolean): void {
    const { env, record } = this.#deps;
    env.log.warn("sets the damaged leaderless tables aside, to copy the missing records from other nodes");
    // The new damage may have hit a record that the files of an earlier attempt still hold.
    this.preserveKept();
    if (!isCopied) this.#kept.keepForever("quorum", this.#directory);
    else this.#kept.take(this.#directory);
    this.#adoptCopy();
    record.resolve("quorum");
  }

  /** Excepts the files that are set aside now from `removeKept`, durably. */
  preserveKept(): void {
    this.#kept.keepForever("quorum");
  }

  removeKept(): Promise<void> {
    return this.#kept.remove();
  }

  #adoptCopy(): void {
    const { env, dataDirectory } = this.#deps;
    env.fs.rename(this.#copyDirectory, this.#directory);
    env.fs.syncDirectorySync(dataDirectory);
  }

  #saveActor(saved: Actor): void {
    writeJson(this.#deps.env.fs, this.#deps.dataDirectory, ACTOR_FILE, { actor: saved });
  }
}

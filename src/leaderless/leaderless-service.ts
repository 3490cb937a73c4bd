/**
 * Opens the leaderless mode of a node when the cluster has its first leaderless keyspace: a node without one
 * has no second engine. What was there before is opened at the start.
 */
import { errorResponse } from "../../protocol/errors.ts";
import type { KeyspaceId, NodeId, ShardId } from "../../protocol/ids.ts";
import type { ClientResponse, LeaderlessStatus } from "../../protocol/messages.ts";
import type { DurableEngine, Engine } from "../storage/engine.ts";
import type { LeaderlessHost } from "./leaderless-host.ts";

/** The directory of the engine. */
export interface EngineFiles {
  /** Whether this node has, or has had, data of leaderless keyspaces. */
  readonly exist: boolean;
  /** Resolves to `undefined` if damage keeps the engine from opening. */
  open(): Promise<DurableEngine | undefined>;
  /**
   * Writes the readable rows of the damaged engine, if it is open, into a new one. Resolves to whether it has
   * searched every table that exists, and has copied every row that it found.
   */
  copy(damaged: DurableEngine | undefined): Promise<boolean>;
  /** Sets the closed engine aside, and puts the new one in its place. `isCopied` is the result of `copy`. */
  replace(isCopied: boolean): void;
}

export interface LeaderlessServiceDependencies {
  readonly files: EngineFiles;
  readonly onOpening: (engine: Promise<DurableEngine | undefined>) => void;
  readonly createHost: (engine: Engine) => LeaderlessHost;
  /** Gets what an earlier life of this node has passed to `keepKeyspaces`. */
  readonly onNotes: (notes: Uint8Array) => void;
  readonly onFatal: (error: Error) => void;
}

export class LeaderlessService {
  readonly #deps: LeaderlessServiceDependencies;
  #engine: DurableEngine | undefined;
  #opening: Promise<void> | undefined;
  #replacing: Promise<void> | undefined;
  #host: LeaderlessHost | undefined;
  #isClosed = false;
  #isStopped = false;
  /**
   * The leaderless keyspaces that this node has heard of, the id of the next keyspace, and all that it knows
   * of them.
   */
  #known: [live: ReadonlySet<KeyspaceId>, next: KeyspaceId, notes: Uint8Array] | undefined;

  constructor(deps: LeaderlessServiceDependencies) {
    this.#deps = deps;
    if (deps.files.exist) this.open();
  }

  /** `undefined` until it is open. */
  get host(): LeaderlessHost | undefined {
    return this.#host;
  }

  get isOpening(): boolean {
    return this.#opening !== undefined && this.#host === undefined;
  }

  /** Whether damage has kept the engine from opening. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  get engine(): DurableEngine | undefined {
    return this.#engine;
  }

  /** Begins to open it, if that has not happened yet. */
  open(): void {
    this.#opening ??= this.#open().catch((error: Error) => this.#deps.onFatal(error));
  }

  /**
   * The cluster has other leaderless keyspaces than before. The data of dropped ones are deleted, also if
   * this node was down meanwhile.
   */
  keepKeyspaces(live: ReadonlySet<KeyspaceId>, next: KeyspaceId, notes: Uint8Array): void {
    this.#known = [live, next, notes];
    if (live.size > 0) this.open();
    this.#host?.keepKeyspaces(live, next, notes);
  }

  /**
   * Whether this node can take a new replica of the shard. What it has of an earlier one is deleted first: it
   * may lack deletions that all others have forgotten.
   */
  prepareShard(shard: ShardId): boolean {
    return this.#opening === undefined || this.#host?.prepareShard(shard) === true;
  }

  /** Whether a learner has the shard's leaderless data, so that it may vote. */
  isSynced(shard: ShardId, learner: NodeId): boolean {
    return this.#opening === undefined || this.#host?.repair.isSynced(shard, learner) === true;
  }

  /**
   * Whether the members of a shard have merged its leaderless data, so that the former voters are needed no
   * more.
   */
  hasMerged(shard: ShardId): boolean {
    return this.#opening === undefined || this.#host?.repair.hasMerged(shard) === true;
  }

  /** The answer to a `RepairRequest`, on the shard's leader. */
  repair(shard: ShardId, sinceMs: number | undefined): ClientResponse {
    if (this.#opening === undefined) {
      return errorResponse(
        "BAD_REQUEST",
        "the cluster has no leaderless keyspaces, and so nothing to repair",
      );
    }
    if (this.#host === undefined) {
      return errorResponse("UNAVAILABLE", "this node is opening its leaderless keyspaces; try again");
    }
    return { kind: "integer", value: BigInt(this.#host.requestRepair(shard, sinceMs)) };
  }

  /** `undefined`: this node has no leaderless keyspaces, or is stopping. */
  get status(): LeaderlessStatus | undefined {
    return this.#host?.status;
  }

  /**
   * Replaces a damaged engine with a copy of its readable rows. The caller must have recorded the rebuild
   * durably. Meanwhile there is no host, as if this node were down. After an error, the call can be repeated.
   */
  replaceEngine(): Promise<void> {
    const replaced = this.#replaceEngine();
    this.#replacing = replaced.catch(() => {});
    return replaced;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#opening;
    this.#host?.stop();
    // Closing the engine ends a running copy. The replacement may have been opening another engine.
    await this.#engine?.close();
    await this.#replacing;
    await this.#engine?.close();
  }

  async #replaceEngine(): Promise<void> {
    const { files, onFatal } = this.#deps;
    await this.#opening;
    if (this.#isStopped) return;
    await this.#host?.drain();
    if (this.#isStopped) return;
    // A write that the host acknowledged from now on could be missing in the copy.
    this.#host?.stop();
    this.#host = undefined;
    this.#engine ??= await files.open();
    const damaged = this.#engine;
    const isCopied = await files.copy(damaged);
    this.#engine = undefined;
    await damaged?.close();
    files.replace(isCopied);
    if (!this.#isStopped) this.#opening = this.#open().catch(onFatal);
  }

  async #open(): Promise<void> {
    const opening = this.#deps.files.open();
    this.#deps.onOpening(opening);
    this.#engine = await opening;
    this.#isClosed = this.#engine === undefined;
    if (this.#engine === undefined) return;
    this.#host = this.#deps.createHost(this.#engine);
    const notes = this.#host.keyspaceNotes;
    if (notes !== undefined) this.#deps.onNotes(notes);
    if (this.#known !== undefined) this.#host.keepKeyspaces(...this.#known);
  }
}

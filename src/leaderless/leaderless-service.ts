/**
 * Opens the leaderless mode of a node when the cluster has its first leaderless keyspace: a node without one
 * has no second engine. What was there before is opened at the start.
 */
import { errorResponse } from "../../protocol/errors.ts";
import type { KeyspaceId, NodeId, ShardId } from "../../protocol/ids.ts";
import type { ClientResponse, LeaderlessStatus } from "../../protocol/messages.ts";
import type { Engine, EngineStats } from "../storage/engine.ts";
import type { LeaderlessHost } from "./leaderless-host.ts";

export interface LeaderlessServiceDependencies {
  /** Whether this node has data of leaderless keyspaces. */
  readonly hasData: boolean;
  readonly openEngine: () => Promise<Engine>;
  readonly createHost: (engine: Engine) => LeaderlessHost;
  /** Gets what an earlier life of this node has passed to `keepKeyspaces`. */
  readonly onNotes: (notes: Uint8Array) => void;
  readonly onFatal: (error: Error) => void;
}

export class LeaderlessService {
  readonly #deps: LeaderlessServiceDependencies;
  #engine: Engine | undefined;
  #opening: Promise<void> | undefined;
  #host: LeaderlessHost | undefined;
  /**
   * The leaderless keyspaces that this node has heard of, the id of the next keyspace, and all that it knows
   * of them.
   */
  #known: [live: ReadonlySet<KeyspaceId>, next: KeyspaceId, notes: Uint8Array] | undefined;

  constructor(deps: LeaderlessServiceDependencies) {
    this.#deps = deps;
    if (deps.hasData) this.open();
  }

  /** `undefined` until it is open. */
  get host(): LeaderlessHost | undefined {
    return this.#host;
  }

  get isOpening(): boolean {
    return this.#opening !== undefined && this.#host === undefined;
  }

  get engineStats(): EngineStats | undefined {
    return this.#engine?.stats();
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

  async stop(): Promise<void> {
    await this.#opening;
    this.#host?.stop();
    await this.#engine?.close();
  }

  async #open(): Promise<void> {
    this.#engine = await this.#deps.openEngine();
    this.#host = this.#deps.createHost(this.#engine);
    const notes = this.#host.keyspaceNotes;
    if (notes !== undefined) this.#deps.onNotes(notes);
    if (this.#known !== undefined) this.#host.keepKeyspaces(...this.#known);
  }
}

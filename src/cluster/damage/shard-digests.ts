/**
 * A replica's part in the comparison of a shard (`docs/internals/decisions/repair.md#comparing-replicas`). It
 * does nothing by itself: the requests of `comparison.ts` drive each step.
 */
import type { CompareShard } from "../../../protocol/client/damage-requests.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import type { Digest } from "../../../protocol/log/log-command.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import type { Env } from "../../env/env.ts";
import { utf8 } from "../../lib/bytes.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { GroupData } from "../../replica/state/group-data.ts";
import type { Engine } from "../../storage/engine.ts";
import { BackgroundWork } from "../../time/background-work.ts";
import type { DamageRecord } from "./damage-record.ts";
import type { PassKind } from "./scrubber.ts";
import { ShardHash } from "./shard-hash.ts";

export interface DigestsDependencies {
  readonly env: Pick<Env, "clock" | "log">;
  readonly engine: Engine;
  readonly host: Pick<ReplicaHost, "replicaOf" | "disk" | "time">;
  readonly damage: DamageRecord;
  readonly bytesPerSecond: Readonly<Record<PassKind, number>>;
}

/** A snapshot is released this long after its last use. No request follows for a replayed entry. */
const UNUSED_MS = 30_000;
/** All replicas hash at the same time, so only short steps keep the delay of requests low. */
const STEPS_PER_SECOND = 64;
const STEP_BYTES_MAX = 16 * 1024 * 1024;
const TIMER_SLACK_MS = 1;
/** A request is answered after the step that ends this long after its arrival. */
const REQUEST_MS = 250;
const NO_PART: ClientResponse = { kind: "value", value: undefined, ageMs: 0 };

export class ShardDigests {
  readonly #deps: DigestsDependencies;
  readonly #work: BackgroundWork;
  /** By token. */
  readonly #open = new Map<number, { readonly hash: ShardHash; usedMs: number }>();
  /** When the rate allows the next step. Comparisons of several nodes share the rate. */
  #freeMs = 0;

  constructor(deps: DigestsDependencies) {
    this.#deps = deps;
    this.#work = new BackgroundWork(deps.host.time);
  }

  /** To be called when a replica applies the command. */
  applied({ shard, token }: Digest, data: GroupData): void {
    const { env, engine } = this.#deps;
    this.#close(token);
    this.#open.set(token, { hash: new ShardHash(engine, data, shard), usedMs: env.clock.nowMs() });
  }

  /** Never rejects. */
  async answer(request: CompareShard): Promise<ClientResponse> {
    const { action, shard, token } = request;
    const { damage, host } = this.#deps;
    if (action === "read") return this.#read(request, "scheduled");
    if (action === "readFast") return this.#read(request, "requested");
    if (action === "begin") {
      const mayLog = host.disk.readOnlyReason === undefined;
      const index = mayLog ? host.replicaOf(shard)?.proposeRaw({ kind: "digest", shard, token }) : undefined;
      if (index !== undefined) return { kind: "integer", value: BigInt(index) };
      return errorResponse("UNAVAILABLE", `this node cannot log an entry for shard ${shard} now`);
    }
    damage.setDisputed(shard, action !== "agrees");
    if (action !== "disputed" && !damage.needsRebuild("engine"))
      damage.setDiffers(shard, action === "differs");
    return { kind: "boolean", value: true };
  }

  maintain(): void {
    const nowMs = this.#deps.env.clock.nowMs();
    for (const [token, { usedMs }] of this.#open) if (nowMs - usedMs > UNUSED_MS) this.#close(token);
  }

  stop(): void {
    for (const token of this.#open.keys()) this.#close(token);
  }

  async #read({ shard, token, index }: CompareShard, kind: PassKind): Promise<ClientResponse> {
    const { damage, host } = this.#deps;
    const bytesPerSecond = this.#deps.bytesPerSecond[kind];
    const { clock, log } = this.#deps.env;
    const open = this.#open.get(token);
    const replica = host.replicaOf(shard);
    if (replica?.hasData !== true || damage.needsRebuild("engine")) return NO_PART;
    if (open === undefined) return replica.appliedIndex < index ? { kind: "boolean", value: false } : NO_PART;
    open.usedMs = clock.nowMs();
    const { hash } = open;
    const endMs = open.usedMs + REQUEST_MS;
    try {
      do await this.#step(hash, bytesPerSecond);
      while (hash.digest === undefined && clock.nowMs() < endMs && this.#open.get(token) === open);
    } catch (error) {
      // The engine has reported any damage, and a rebuild releases all snapshots.
      log.warn("cannot hash a shard", { shard, error });
      this.#close(token);
      return NO_PART;
    }
    if (hash.digest !== undefined) this.#close(token);
    if (hash.digest === undefined) return { kind: "boolean", value: true };
    return { kind: "value", value: utf8(hash.digest.toString(16)), ageMs: 0 };
  }

  /**
   * Hashes a few rows if the rate allows it, and waits until it allows more. After a large value, that wait
   * continues in later requests, so that none reaches its timeout.
   */
  async #step(hash: ShardHash, bytesPerSecond: number): Promise<void> {
    const { clock } = this.#deps.env;
    const beganMs = clock.nowMs();
    if (this.#freeMs <= beganMs + TIMER_SLACK_MS) {
      const bytesMax = Math.min(bytesPerSecond / STEPS_PER_SECOND, STEP_BYTES_MAX);
      const bytes = await this.#work.resultOf(hash.advance(bytesMax));
      this.#freeMs = Math.max(this.#freeMs, beganMs) + (1000 * bytes) / bytesPerSecond;
    }
    const waitMs = Math.min(REQUEST_MS, Math.max(0, this.#freeMs - clock.nowMs()));
    await new Promise<void>((resolve) => clock.timer(waitMs, resolve));
  }

  #close(token: number): void {
    this.#open.get(token)?.hash.close();
    this.#open.delete(token);
  }
}

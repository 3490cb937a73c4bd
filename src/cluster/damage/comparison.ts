/**
 * Compares the replicas of a shard (`docs/internals/decisions/repair.md#comparing-replicas`): has the leader
 * log the command `digest`, collects the digests of the members, and tells them the result.
 */
import type { CompareShard } from "../../../protocol/client/damage-requests.ts";
import { type NodeId, type ShardId, shardId } from "../../../protocol/ids.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import type { PeerNetwork } from "../../../protocol/peer/peer-network.ts";
import type { Env } from "../../env/env.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { majority } from "../../raft/quorum.ts";
import type { ReplicaHost } from "../../replica/replica-host.ts";
import type { Membership } from "../membership/membership.ts";
import type { ComparedShards, Outcome, PassKind } from "./scrubber.ts";
import type { ShardDigests } from "./shard-digests.ts";

export interface ComparisonDependencies {
  readonly self: NodeId;
  readonly env: Pick<Env, "clock" | "log" | "random">;
  readonly host: Pick<ReplicaHost, "replicaOf">;
  readonly membership: Pick<Membership, "replicaSets">;
  readonly network: Pick<PeerNetwork, "forward">;
  readonly isUp: (node: NodeId) => boolean;
  readonly digests: Pick<ShardDigests, "answer">;
}

/** For how long a comparison waits for a leader, and for a member to apply the entry. */
const WAIT_MS_MAX = 10_000;
/**
 * For how long comparisons wait for a majority in all. A node that has just started has no connections yet.
 */
const MINORITY_MS_MAX = 2000;
/** After a comparison has waited in vain for a leader, the one that follows it waits only this long. */
const NEXT_WAIT_MS_MAX = 500;
const FIRST_PAUSE_MS = 2;

export class Comparison implements ComparedShards {
  readonly #deps: ComparisonDependencies;
  /** Since when the comparisons have found no majority. */
  #minoritySinceMs: number | undefined;
  /** When a comparison last found no leader that could log its command. */
  #gaveUpMs = Number.NEGATIVE_INFINITY;

  constructor(deps: ComparisonDependencies) {
    this.#deps = deps;
  }

  get shards(): readonly ShardId[] {
    const { membership, isUp, self } = this.#deps;
    return membership.replicaSets.flatMap(({ current: { voters, learners } }, shard) =>
      voters.length + learners.length > 1 && voters.find(isUp) === self ? shardId(shard) : [],
    );
  }

  async compare(shard: ShardId, kind: PassKind, isCancelled: () => boolean): Promise<Outcome> {
    const { env, host, membership } = this.#deps;
    let token = 0;
    const ask = (node: NodeId, action: CompareShard["action"], index = 0) =>
      this.#ask(node, { kind: "compareShard", action, shard, token, index });
    const givesUp = (): boolean => isCancelled() || this.#lacksMajority(shard);
    const waitMsMax = env.clock.nowMs() - this.#gaveUpMs < NEXT_WAIT_MS_MAX ? NEXT_WAIT_MS_MAX : WAIT_MS_MAX;
    const index = await this.#retry(givesUp, waitMsMax, async () => {
      // An attempt that seems to fail may have logged its command, at which the data was different.
      token = env.random.below(2 ** 31);
      const leader = host.replicaOf(shard)?.leader;
      const response = leader && (await ask(leader, "begin"));
      return response?.kind === "integer" ? Number(response.value) : undefined;
    });
    if (index === undefined && !givesUp()) this.#gaveUpMs = env.clock.nowMs();
    if (index === undefined) return "incomplete";
    const { voters, learners } = membership.replicaSets[shard]!.current;
    const members = [...voters, ...learners];
    const digests = new Map<NodeId, string>();
    const collect = async (node: NodeId): Promise<true | undefined> => {
      let response: ClientResponse;
      do response = await ask(node, kind === "requested" ? "readFast" : "read", index);
      while (response.kind === "boolean" && response.value && !isCancelled());
      if (response.kind === "value" && response.value !== undefined)
        digests.set(node, fromUtf8(response.value));
      return response.kind === "boolean" ? undefined : true;
    };
    await Promise.all(members.map((node) => this.#retry(givesUp, WAIT_MS_MAX, () => collect(node))));
    if (isCancelled()) return "incomplete";

    const distinct = [...new Set(digests.values())];
    const agreed = distinct.find(
      (digest) => voters.filter((node) => digests.get(node) === digest).length >= majority(voters.length),
    );
    if (distinct.length > 1)
      env.log.error("the replicas of a shard differ", { shard, index, digests: Object.fromEntries(digests) });
    if (agreed === undefined) {
      if (distinct.length <= 1) return "incomplete";
      await Promise.all(Array.from(digests.keys(), (node) => ask(node, "disputed")));
      return "disputed";
    }
    const told = await Promise.all(
      Array.from(digests, ([node, digest]) => ask(node, digest === agreed ? "agrees" : "differs")),
    );
    const isComplete = digests.size === members.length && told.every(({ kind }) => kind !== "error");
    return isComplete ? "compared" : "incomplete";
  }

  /** Whether most voters have been down for too long to wait for them. */
  #lacksMajority(shard: ShardId): boolean {
    const { env, isUp, membership } = this.#deps;
    const { voters } = membership.replicaSets[shard]!.current;
    const nowMs = env.clock.nowMs();
    const hasMajority = voters.filter(isUp).length >= majority(voters.length);
    this.#minoritySinceMs = hasMajority ? undefined : (this.#minoritySinceMs ?? nowMs);
    return nowMs - (this.#minoritySinceMs ?? nowMs) >= MINORITY_MS_MAX;
  }

  /** Repeats `attempt` with growing pauses until it has a result, or the pauses have reached their limit. */
  async #retry<Result>(
    isCancelled: () => boolean,
    waitMsMax: number,
    attempt: () => Promise<Result | undefined>,
  ): Promise<Result | undefined> {
    for (let pauseMs = FIRST_PAUSE_MS; pauseMs < waitMsMax && !isCancelled(); pauseMs *= 2) {
      const result = await attempt();
      if (result !== undefined) return result;
      await new Promise<void>((resolve) => this.#deps.env.clock.timer(pauseMs, resolve).unref?.());
    }
    return undefined;
  }

  #ask(node: NodeId, request: CompareShard): Promise<ClientResponse> {
    const { digests, network, self } = this.#deps;
    if (node === self) return digests.answer(request);
    return new Promise((resolve) => {
      const reply = (_id: number, response: ClientResponse): void =>
        // The value is borrowed from the frame.
        resolve(
          response.kind === "value"
            ? { ...response, value: response.value && Uint8Array.from(response.value) }
            : response,
        );
      network.forward(node, request, { reply }, 0);
    });
  }
}

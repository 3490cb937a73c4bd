/**
 * Fixes the snapshots of all groups at one moment. It runs on the coordinator of transactions across groups.
 *
 * 1. Every leader confirms that it is ready, so that a group without a leader stalls no other group.
 * 2. The coordinator finishes its batch, and begins no other one.
 * 3. Every leader holds its writes, and takes a snapshot.
 * 4. The driver reads the catalog. This is the moment.
 * 5. Every leader confirms that its group has no locks and has not changed, and lets the writes continue.
 *
 * `docs/internals/decisions/moving-data.md#moments` has the reasons.
 */

import { decodeObject, encodeObject } from "../../../protocol/cbor-object.ts";
import {
  type KeepMoment,
  type Moment,
  type MomentGroup,
  momentGroupSchema,
  type OpenMoment,
} from "../../../protocol/client/moment-requests.ts";
import type { ReplySink } from "../../../protocol/client/request-handler.ts";
import type { SearchIndex } from "../../../protocol/client/search-indexes.ts";
import { errorResponse } from "../../../protocol/errors.ts";
import { LEVEL_10 } from "../../../protocol/feature-level.ts";
import { DEFAULT_KEYSPACE, type NodeId } from "../../../protocol/ids.ts";
import type { ClientRequest, ClientResponse, ErrorResponse } from "../../../protocol/messages.ts";
import type { Catalog } from "../../backup/format/catalog.ts";
import type { Clock, Log, Random } from "../../env/env.ts";
import { failureResponse } from "../../net/request-failure.ts";
import { definitionOf } from "../../search/definition.ts";
import type { Permissions } from "../../security/permissions.ts";
import { authorizePrefixes } from "../../security/request-rules.ts";
import type { Membership } from "../membership/membership.ts";
import { groupsOf } from "../system/cluster-metadata.ts";

export interface MomentDriverDependencies {
  readonly clock: Pick<Clock, "nowMs" | "timer">;
  readonly random: Random;
  readonly log: Log;
  readonly membership: Pick<Membership, "metadata" | "replicaSets">;
  readonly coordinator: { readonly isIdle: boolean; setPaused(isPaused: boolean): void };
  /** Routes a request as if this node had received it. */
  readonly send: (request: ClientRequest, sink: ReplySink) => void;
  /** The longest time for which a moment holds the writes of a group. */
  readonly holdMsMax: number;
}

/** After an attempt, the next one waits this many times as long, so that writes run most of the time. */
const REST_FACTOR = 4;
const TURN_POLL_MS = 10;
const IDLE_POLL_MS = 1;

const NOT_UPGRADED = errorResponse(
  "BAD_REQUEST",
  `a snapshot of all groups needs Flotilla ${LEVEL_10.since} on all nodes`,
);
const RESTING = errorResponse("OVERLOADED", "the cluster has just held its writes for a snapshot; try again");
const TOO_SLOW = errorResponse(
  "UNAVAILABLE",
  "a Raft group has not answered in time (see flotilla doctor); if the nodes are slow, raise --request-timeout-ms on them",
);

class Failure extends Error {
  readonly response: ErrorResponse;

  constructor(response: ErrorResponse) {
    super(response.message);
    this.response = response;
  }
}

export class MomentDriver {
  readonly #deps: MomentDriverDependencies;
  /** No attempt begins before this time. It is infinite during an attempt. */
  #nextMs = Number.NEGATIVE_INFINITY;

  constructor(deps: MomentDriverDependencies) {
    this.#deps = deps;
  }

  /** Without `permissions`, the user may read everything. */
  async open(request: OpenMoment, permissions: Permissions | undefined): Promise<ClientResponse> {
    const { clock, coordinator, holdMsMax, log, membership } = this.#deps;
    if (membership.metadata.featureLevel.level < LEVEL_10.level) return NOT_UPGRADED;
    for (
      const giveUpMs = clock.nowMs() + holdMsMax;
      clock.nowMs() < this.#nextMs;
      await this.#sleep(TURN_POLL_MS)
    )
      if (clock.nowMs() >= giveUpMs) return RESTING;
    this.#nextMs = Number.POSITIVE_INFINITY;
    let pausedAtMs: number | undefined;
    try {
      const readyByMs = clock.nowMs() + holdMsMax;
      const rehearsals = [catalogRequest(request), ...this.#holdRequests(request, undefined)];
      await Promise.all(rehearsals.map((each) => this.#ask(each, readyByMs)));
      pausedAtMs = clock.nowMs();
      coordinator.setPaused(true);
      const moment = await this.#fix(request, permissions);
      return { kind: "value", value: new Uint8Array(encodeObject(moment)), ageMs: 0 };
    } catch (error) {
      return error instanceof Failure ? error.response : failureResponse(error, log);
    } finally {
      coordinator.setPaused(false);
      const nowMs = clock.nowMs();
      this.#nextMs = nowMs + REST_FACTOR * (nowMs - (pausedAtMs ?? nowMs));
    }
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#deps.clock.timer(delayMs, resolve));
  }

  async #fix(request: OpenMoment, permissions: Permissions | undefined): Promise<Moment> {
    const { clock, coordinator, holdMsMax, random, send } = this.#deps;
    const startedMs = clock.nowMs();
    // A coordinator may wait forever for a group with a full disk, although no key is locked.
    while (!coordinator.isIdle && clock.nowMs() < startedMs + holdMsMax / 2) await this.#sleep(IDLE_POLL_MS);
    const endMs = startedMs + holdMsMax;
    const id = random.below(2 ** 21) * 2 ** 32 + random.below(2 ** 32);
    const nodes = new Set<NodeId>();
    const toNodes = (action: KeepMoment["action"]): KeepMoment[] =>
      Array.from(nodes, (node) => ({ kind: "keepMoment", node, moment: id, action }));
    const holding = this.#holdRequests(request, id).map(async (hold): Promise<MomentGroup> => {
      const group = momentGroupSchema(await this.#ask(hold, endMs), "snapshot");
      nodes.add(group.node);
      return group;
    });
    try {
      await Promise.allSettled(holding);
      const groups = await Promise.all(holding);
      const saved = (await this.#ask(catalogRequest(request), endMs)) as { readonly catalog: Catalog };
      await Promise.all(toNodes("confirm").map((confirm) => this.#ask(confirm, endMs)));
      return {
        id,
        groups,
        ...readablePartOf(saved.catalog, permissions),
        ...(request.isBackup && { catalog: saved }),
      };
    } catch (error) {
      for (const release of toNodes("release")) send(release, { reply: () => {} });
      throw error;
    }
  }

  #holdRequests({ caller }: OpenMoment, moment: number | undefined): ClientRequest[] {
    return groupsOf(this.#deps.membership.replicaSets).map(({ shards: { first: shard, end } }) => ({
      kind: "holdGroup",
      shard,
      end,
      moment,
      user: caller?.user ?? "",
      forwarded: false,
    }));
  }

  /**
   * Resolves to the CBOR map in the response, if it has one. Rejects with a `Failure`, at `endMs` at the
   * latest.
   */
  #ask(request: ClientRequest, endMs: number): Promise<unknown> {
    const { clock, send } = this.#deps;
    return new Promise<Uint8Array | undefined>((resolve, reject) => {
      const timer = clock.timer(Math.max(0, endMs - clock.nowMs()), () => reject(new Failure(TOO_SLOW)));
      const reply = (_id: number, response: ClientResponse): void => {
        timer.cancel();
        if (response.kind === "error") reject(new Failure(response));
        else
          resolve(response.kind === "value" ? response.value && new Uint8Array(response.value) : undefined);
      };
      send(request, { reply });
    }).then((bytes) => bytes && decodeObject(bytes));
  }
}

/** A backup gets the whole catalog, so its user must be allowed to read that. */
function catalogRequest({ caller, isBackup }: OpenMoment): ClientRequest {
  return { kind: "readCatalog", known: undefined, forwarded: false, ...(isBackup && { caller }) };
}

/** What FUNCTION LIST, FT._LIST and FT.INFO would show the user. */
function readablePartOf(
  { functions, indexes = [], keyspaces: { live } }: Catalog,
  permissions: Permissions | undefined,
): Omit<Moment, "id" | "groups" | "catalog"> {
  const mayRead = (index: SearchIndex): boolean =>
    permissions === undefined ||
    (permissions.mayRun("ft._list") &&
      permissions.mayRun("ft.info") &&
      permissions.mayUseKeyspace(live.find(({ id }) => id === index.keyspace)?.name ?? DEFAULT_KEYSPACE) &&
      authorizePrefixes(permissions, definitionOf(index).keyPrefixes, "read") === undefined);
  const { readable = [], hidden = [] } = Object.groupBy(indexes, (index) =>
    mayRead(index) ? "readable" : "hidden",
  );
  const hidesLibraries = functions.length > 0 && permissions?.mayRun("function|list") === false;
  return {
    keyspaces: live,
    libraries: hidesLibraries ? [] : functions,
    indexes: readable,
    hidesLibraries,
    hidesIndexesOf: [...new Set(hidden.map(({ keyspace }) => keyspace ?? 0))],
  };
}

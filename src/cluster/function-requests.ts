/**
 * Reads and changes of the function libraries and the search indexes, on the leader of the system group.
 *
 * A node that reads them gets a lease, during which it serves FCALL and searches without asking again. A
 * change is acknowledged only when every earlier lease is revoked or has expired. So no call that starts
 * after the acknowledgement uses the old code or definition.
 */
import { encodeObject } from "../../protocol/cbor-object.ts";
import {
  FUNCTION_LEASE_MS,
  type FunctionCatalog,
  type FunctionLibrary,
} from "../../protocol/client/function-libraries.ts";
import type { ReplySink } from "../../protocol/client/request-handler.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { type NodeId, nodeId } from "../../protocol/ids.ts";
import type {
  ChangeFunctions,
  ChangeIndexes,
  ClientResponse,
  ReadFunctions,
  RedisClients,
} from "../../protocol/messages.ts";
import type { Clock } from "../env/env.ts";
import type { ClusterMetadata, SystemCommand } from "./system/cluster-metadata.ts";
import { afterFunctionChange } from "./system/stored-functions.ts";
import { afterIndexChange } from "./system/stored-indexes.ts";
import type { Proposal } from "./system/system-requests.ts";

export interface FunctionRequestsDependencies {
  readonly clock: Pick<Clock, "nowMs">;
  readonly metadata: () => Pick<
    ClusterMetadata,
    "featureLevel" | "functions" | "indexes" | "keyspaces" | "nodes"
  >;
  /** The term of the system group. */
  readonly term: () => number;
  readonly send: (request: RedisClients, sink: ReplySink) => void;
  /** A node has confirmed a revocation, so a pending change may be complete. */
  readonly onRevoked: () => void;
}

interface Lease {
  untilMs: number;
}

/** The margin covers clocks that run at different rates. */
const LEASE_WITH_MARGIN_MS = 1.1 * FUNCTION_LEASE_MS;
const EMPTY = new Uint8Array(0);
const DONE: ClientResponse = { kind: "boolean", value: true };
const LOST = errorResponse("UNAVAILABLE", "the system group has elected another leader; try again");

export class FunctionRequests {
  readonly #deps: FunctionRequestsDependencies;
  readonly #leases = new Map<NodeId, Lease>();
  #term = 0;

  constructor(deps: FunctionRequestsDependencies) {
    this.#deps = deps;
  }

  read({ node, version: known }: ReadFunctions): ClientResponse {
    this.#grant(node);
    const { functions, indexes } = this.#deps.metadata();
    const catalog: FunctionCatalog = {
      version: (functions.tokens.at(-1) ?? "") + (indexes?.tokens.at(-1) ?? ""),
      libraries: functions.libraries,
      ...(indexes && { indexes: indexes.live }),
    };
    if (catalog.version === known) return { kind: "unchanged" };
    return { kind: "value", value: new Uint8Array(encodeObject(catalog)), ageMs: 0 };
  }

  change({ change }: ChangeFunctions): ClientResponse | Proposal {
    const { metadata } = this.#deps;
    const before = metadata().functions;
    const after = afterFunctionChange(before, change);
    if (typeof after === "string") return errorResponse("BAD_REQUEST", after);
    // Programs load their libraries at each start. Leases are still revoked, because an earlier attempt may
    // have failed to do so.
    const isRedundant = haveSameCode(before.libraries, after.libraries);
    return this.#propose(
      isRedundant ? undefined : { kind: "changeFunctions", change },
      () => metadata().functions.tokens.includes(change.token),
      () => afterFunctionChange(metadata().functions, change),
    );
  }

  changeIndexes({ change }: ChangeIndexes): ClientResponse | Proposal {
    const { metadata } = this.#deps;
    const after = afterIndexChange(metadata(), change);
    if (typeof after === "string") return errorResponse("BAD_REQUEST", after);
    return this.#propose(
      { kind: "changeIndexes", change },
      () => metadata().indexes?.tokens.includes(change.token) === true,
      () => afterIndexChange(metadata(), change),
    );
  }

  /** `attempt` applies the change to the current metadata, and returns a string if it is refused. */
  #propose(
    command: SystemCommand | undefined,
    isApplied: () => boolean,
    attempt: () => object | string,
  ): Proposal {
    let revoked: readonly Lease[] | undefined;
    const answer = () => {
      if (command === undefined || isApplied()) revoked ??= this.#revokeAll();
      const nowMs = this.#deps.clock.nowMs();
      return revoked?.every(({ untilMs }) => untilMs <= nowMs) ? DONE : undefined;
    };
    const fault = () => {
      if (revoked !== undefined) return undefined;
      const refusal = attempt();
      return typeof refusal === "string" ? errorResponse("BAD_REQUEST", refusal) : LOST;
    };
    return { kind: "proposal", command, answer, fault };
  }

  #grant(node: NodeId): void {
    this.#leases.set(node, { untilMs: this.#deps.clock.nowMs() + LEASE_WITH_MARGIN_MS });
  }

  /** Returns the leases that the caller must wait for. A confirmation ends a lease early. */
  #revokeAll(): readonly Lease[] {
    const { clock, metadata, onRevoked, send, term } = this.#deps;
    if (this.#term !== term()) {
      // Any node may hold a lease from an earlier leader.
      this.#term = term();
      for (const [node, { state }] of Object.entries(metadata().nodes)) {
        if (state !== "removed") this.#grant(nodeId(node));
      }
    }
    const held = [...this.#leases].filter(([, { untilMs }]) => untilMs > clock.nowMs());
    for (const [node, lease] of held) {
      const reply = (_id: number, response: ClientResponse): void => {
        if (response.kind === "error") return;
        lease.untilMs = Number.NEGATIVE_INFINITY;
        onRevoked();
      };
      send(
        { kind: "redisClients", node, subject: "revokeFunctions", name: EMPTY, content: EMPTY },
        { reply },
      );
    }
    return held.map(([, lease]) => lease);
  }
}

function haveSameCode(a: readonly FunctionLibrary[], b: readonly FunctionLibrary[]): boolean {
  const codes = new Map(a.map(({ name, code }) => [name, code]));
  return a.length === b.length && b.every(({ name, code }) => codes.get(name) === code);
}

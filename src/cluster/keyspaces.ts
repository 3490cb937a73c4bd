/**
 * The keyspaces as this node knows them. The system group decides which keyspaces exist
 * (`replica/state/keyspaces.ts`), and every node hears of it with a delay.
 */

import {
  howToKeepRedeliveryOff,
  NO_LEADERLESS_LIMIT,
  NO_LEADERLESS_REDELIVERY,
  type SizeLimits,
} from "../../protocol/client/keyspaces.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { DEFAULT_KEYSPACE, type KeyspaceId } from "../../protocol/ids.ts";
import type {
  ChangeKeyspace,
  ClientResponse,
  CreateKeyspace,
  DropKeyspace,
  ErrorResponse,
  LimitKeyspace,
  ListKeyspaces,
  QuorumSettings,
  SetRedelivery,
} from "../../protocol/messages.ts";
import { slotOfKeyspace } from "../../protocol/slots.ts";
import type { ReplicaHost } from "../replica/replica-host.ts";
import { faultOfKeyspace, type KeyspaceMetadata, NO_KEYSPACES } from "../replica/state/keyspaces.ts";
import type { Membership } from "./membership/membership.ts";
import { keepsRedeliveryOff, storesDefaults } from "./system/stored-defaults.ts";
import type { Proposal, SystemRequestHandler } from "./system/system-requests.ts";

/** With quorums for both reads and writes, a client reads its own writes. */
const DEFAULT_QUORUM_SETTINGS: QuorumSettings = { read: "quorum", write: "quorum", conflicts: "lww" };

/**
 * The response if a proposed change never becomes visible: either a later change overwrote it at once, or its
 * entry was lost in a change of leader.
 */
const SUPERSEDED = errorResponse(
  "TIMEOUT",
  "a concurrent change or a new leader superseded this change; try again",
);

const LEADERLESS_LIMIT = errorResponse("BAD_REQUEST", NO_LEADERLESS_LIMIT);
const LEADERLESS_REDELIVERY = errorResponse("BAD_REQUEST", NO_LEADERLESS_REDELIVERY);

export interface KeyspacesDependencies {
  readonly host: Pick<ReplicaHost, "systemReplica" | "replicas">;
  /**
   * Called when the list of keyspaces changes, if the cluster has or just had a leaderless keyspace. `live`
   * has the ids of the leaderless keyspaces, and `next` is the lowest id that is not assigned yet.
   */
  readonly onLeaderlessChange: (live: ReadonlySet<KeyspaceId>, next: KeyspaceId) => void;
}

export class Keyspaces {
  readonly #deps: KeyspacesDependencies;
  #metadata: KeyspaceMetadata = NO_KEYSPACES;
  #names: ReadonlyMap<KeyspaceId, string> = new Map();
  #leaderless: ReadonlyMap<KeyspaceId, QuorumSettings> = new Map();
  #slots: ReadonlyMap<KeyspaceId, number> = new Map();
  #limits: SizeLimits = new Map();

  constructor(deps: KeyspacesDependencies) {
    this.#deps = deps;
  }

  get metadata(): KeyspaceMetadata {
    return this.#metadata;
  }

  /** The size limits. The map is replaced when a limit changes, so callers can compare it by identity. */
  get limits(): SizeLimits {
    return this.#limits;
  }

  has(id: KeyspaceId): boolean {
    return this.#names.has(id);
  }

  nameOf(id: KeyspaceId): string {
    return this.#names.get(id) ?? "";
  }

  /** Adopts a new list of keyspaces. Ignores older versions, which a replay of the log produces. */
  learn(metadata: KeyspaceMetadata): void {
    if (metadata.version <= this.#metadata.version) return;
    this.#metadata = metadata;
    this.#names = new Map(metadata.live.map(({ id, name }) => [id, name]));
    const before = this.#leaderless;
    this.#leaderless = new Map(
      metadata.live.flatMap(({ id, quorum }) => (quorum === undefined ? [] : [[id, quorum] as const])),
    );
    this.#slots = new Map(
      metadata.live.flatMap(({ id, colocated }) => (colocated ? [[id, slotOfKeyspace(id)] as const] : [])),
    );
    const all = [{ id: undefined, limit: metadata.defaultLimit }, ...metadata.live];
    const limits = new Map(
      all.flatMap(({ id, limit }) => (limit === undefined ? [] : [[id, limit] as const])),
    );
    if (!Bun.deepEquals(limits, this.#limits)) this.#limits = limits;
    if (before.size + this.#leaderless.size > 0) {
      this.#deps.onLeaderlessChange(new Set(this.#leaderless.keys()), metadata.next);
    }
  }

  /** Returns `undefined` unless the keyspace is leaderless. */
  quorumSettings(id: KeyspaceId): QuorumSettings | undefined {
    return this.#leaderless.get(id);
  }

  /** Whether a keyspace has the option `redeliver`. `undefined` is the default keyspace. */
  redelivers(id: KeyspaceId | undefined): boolean {
    const { defaultRedeliver, live } = this.#metadata;
    return (id === undefined ? defaultRedeliver : live.find((it) => it.id === id)?.redeliver) === true;
  }

  /** The slot of all keys of a colocated keyspace; `undefined` for others. */
  slotOf(id: KeyspaceId): number | undefined {
    return this.#slots.get(id);
  }

  /**
   * Returns the error for a request to a dropped or unknown keyspace, or `undefined` if the keyspace exists.
   */
  refusal(id: KeyspaceId): ErrorResponse | undefined {
    if (this.has(id)) return undefined;
    return id >= this.#metadata.next
      ? errorResponse("UNAVAILABLE", `this node has not heard of keyspace ${id} yet; try again`)
      : errorResponse("NO_KEYSPACE", `keyspace ${id} was dropped`);
  }

  /**
   * Tells the groups that this node leads about dropped keyspaces, through their logs. To be called about
   * once a second.
   */
  propagateDrops(): void {
    const { host } = this.#deps;
    for (const replica of host.replicas) {
      if (!replica.isLeader || replica === host.systemReplica) continue;
      const missing = replica.machine?.keyspaceCommand(this.#metadata);
      if (missing !== undefined) replica.proposeRaw(missing);
    }
  }
}

export function keyspaceHandlers(
  keyspaces: Keyspaces,
  membership: Pick<Membership, "metadata" | "programs">,
): {
  readonly createKeyspace: SystemRequestHandler<CreateKeyspace>;
  readonly changeKeyspace: SystemRequestHandler<ChangeKeyspace>;
  readonly limitKeyspace: SystemRequestHandler<LimitKeyspace>;
  readonly setRedelivery: SystemRequestHandler<SetRedelivery>;
  readonly dropKeyspace: SystemRequestHandler<DropKeyspace>;
  readonly listKeyspaces: SystemRequestHandler<ListKeyspaces>;
} {
  /** A leader of 0.9.0 would accept the request, so the node that receives it must refuse it. */
  const refusalOfOff = (name: string): ErrorResponse | undefined => {
    const { metadata, programs } = membership;
    if (metadata.clusterId === "" || storesDefaults(metadata) || keepsRedeliveryOff(programs.values(), name))
      return undefined;
    return errorResponse("BAD_REQUEST", howToKeepRedeliveryOff(name));
  };
  return {
    createKeyspace: {
      answerLocally: ({ name, redeliver }) => (redeliver === false ? refusalOfOff(name) : undefined),
      decide: (request) => create(keyspaces, request),
    },
    changeKeyspace: { decide: (request) => change(keyspaces, request) },
    limitKeyspace: { decide: (request) => setLimit(keyspaces, request) },
    setRedelivery: {
      answerLocally: ({ id, isOn }) =>
        isOn ? undefined : refusalOfOff(id === undefined ? DEFAULT_KEYSPACE : keyspaces.nameOf(id)),
      decide: (request) => setRedelivery(keyspaces, request),
    },
    dropKeyspace: { decide: (request) => drop(keyspaces, request) },
    listKeyspaces: {
      answerLocally: ({ consistency }) => (consistency === "stale" ? list(keyspaces) : undefined),
      decide: () => list(keyspaces),
    },
  };
}

function list({ metadata }: Keyspaces): ClientResponse {
  return { kind: "keyspaces", keyspaces: metadata.live.map(({ token: _, ...keyspace }) => keyspace) };
}

function create(
  keyspaces: Keyspaces,
  { name, mode, quorum, colocated, redeliver, token }: CreateKeyspace,
): ClientResponse | Proposal {
  const answer = (): ClientResponse | undefined => {
    const created = keyspaces.metadata.live.find(
      (keyspace) => keyspace.name === name && keyspace.token === token,
    );
    return created === undefined ? undefined : { kind: "integer", value: BigInt(created.id) };
  };
  // A retry carries the same `token` as the first attempt. If that attempt has already created the keyspace,
  // return the keyspace's id.
  const known = answer();
  if (known !== undefined) return known;
  const fault = (): ErrorResponse | undefined => {
    const message = faultOfKeyspace(keyspaces.metadata, name);
    return message === undefined ? undefined : errorResponse("BAD_REQUEST", message);
  };
  const raft = {
    kind: "createKeyspace",
    name,
    token,
    ...(colocated && { colocated }),
    ...(redeliver !== undefined && { redeliver }),
  } as const;
  const command =
    mode === "quorum"
      ? ({ kind: "createKeyspace", name, token, quorum: quorum ?? DEFAULT_QUORUM_SETTINGS } as const)
      : raft;
  return fault() ?? { kind: "proposal", command, answer, fault: () => fault() ?? SUPERSEDED };
}

function change(keyspaces: Keyspaces, { id, read, write }: ChangeKeyspace): ClientResponse | Proposal {
  const refusal = keyspaces.refusal(id);
  if (refusal !== undefined) return refusal;
  if (keyspaces.quorumSettings(id) === undefined) {
    return errorResponse(
      "BAD_REQUEST",
      `keyspace ${id} is not leaderless: it has no levels for reads and writes`,
    );
  }
  const answer = (): ClientResponse | undefined => {
    const settings = keyspaces.quorumSettings(id);
    const isDone = settings === undefined || (settings.read === read && settings.write === write);
    return isDone ? { kind: "integer", value: BigInt(id) } : undefined;
  };
  return (
    answer() ?? {
      kind: "proposal",
      command: { kind: "changeKeyspace", id, read, write },
      answer,
      fault: () => SUPERSEDED,
    }
  );
}

function setLimit(keyspaces: Keyspaces, { id, bytes, whenFull }: LimitKeyspace): ClientResponse | Proposal {
  const fault = (): ErrorResponse | undefined => (id === undefined ? undefined : keyspaces.refusal(id));
  if (id !== undefined && keyspaces.quorumSettings(id) !== undefined) return LEADERLESS_LIMIT;
  const command = {
    kind: "limitKeyspace",
    ...(id && { id }),
    ...(bytes > 0 && { limit: { bytes, whenFull } }),
  } as const;
  const answer = (): ClientResponse | undefined =>
    Bun.deepEquals(keyspaces.limits.get(id), command.limit) ? { kind: "boolean", value: true } : undefined;
  return fault() ?? answer() ?? { kind: "proposal", command, answer, fault: () => fault() ?? SUPERSEDED };
}

function setRedelivery(keyspaces: Keyspaces, { id, isOn }: SetRedelivery): ClientResponse | Proposal {
  const fault = (): ErrorResponse | undefined => (id === undefined ? undefined : keyspaces.refusal(id));
  if (id !== undefined && keyspaces.quorumSettings(id) !== undefined) return LEADERLESS_REDELIVERY;
  const command = { kind: "setRedelivery", ...(id && { id }), isOn } as const;
  const answer = (): ClientResponse | undefined =>
    keyspaces.redelivers(id) === isOn ? { kind: "boolean", value: true } : undefined;
  return fault() ?? answer() ?? { kind: "proposal", command, answer, fault: () => fault() ?? SUPERSEDED };
}

function drop(keyspaces: Keyspaces, { id }: DropKeyspace): ClientResponse | Proposal {
  if (id >= keyspaces.metadata.next) {
    return errorResponse("NO_KEYSPACE", `there is no keyspace ${id}`);
  }
  const dropped: ClientResponse = { kind: "integer", value: BigInt(id) };
  if (!keyspaces.has(id)) return dropped;
  return {
    kind: "proposal",
    command: { kind: "dropKeyspace", id },
    answer: () => (keyspaces.has(id) ? undefined : dropped),
  };
}

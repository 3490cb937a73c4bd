/** Requests that administer keyspaces. */

import { isKeyspaceName } from "../ids.ts";
import { BOOL, CONSISTENCY, choice, KEYSPACE, orNil, QUORUM_LEVEL, SHARD, UINT } from "./body-items.ts";
import { adminRequest, arrayBody, type Body, type RequestOf } from "./declare-request.ts";
import { CONFLICTS, KEYSPACE_MODES, type KeyspaceMode, type QuorumSettings, WHEN_FULL } from "./keyspaces.ts";
import { decodeQuorumLevel, encodeQuorumLevel } from "./request-fields.ts";

export type KeyspaceRequest =
  | CreateKeyspace
  | ChangeKeyspace
  | LimitKeyspace
  | SetRedelivery
  | DropKeyspace
  | ListKeyspaces;

/** The answer is the keyspace's id. */
export interface CreateKeyspace {
  readonly kind: "createKeyspace";
  readonly name: string;
  readonly mode: KeyspaceMode;
  /** Of a keyspace of the mode `quorum`. */
  readonly quorum?: QuorumSettings | undefined;
  /** See `Keyspace`. Not of a keyspace of the mode `quorum`. */
  readonly colocated?: boolean | undefined;
  /** Likewise. Missing: the cluster's default. */
  readonly redeliver?: boolean | undefined;
  /** A random number from the client. Requests with the same name and token create the keyspace once. */
  readonly token: number;
  readonly forwarded: boolean;
}

const createKeyspaceBody: Body<CreateKeyspace> = {
  byteFields: {},
  encode(writer, request) {
    const { quorum, colocated = false, redeliver } = request;
    writer.arrayHeader(quorum !== undefined ? 8 : redeliver !== undefined ? 6 : colocated ? 5 : 4);
    writer.text(request.name);
    writer.uint(KEYSPACE_MODES.indexOf(request.mode));
    writer.uint(request.token);
    writer.bool(request.forwarded);
    if (quorum === undefined) {
      if (colocated || redeliver !== undefined) writer.bool(colocated);
      if (redeliver !== undefined) writer.bool(redeliver);
      return;
    }
    encodeQuorumLevel(writer, quorum.read);
    encodeQuorumLevel(writer, quorum.write);
    writer.uint(CONFLICTS.indexOf(quorum.conflicts));
    writer.bool(quorum.sloppy === true);
  },
  decode(reader) {
    const items = reader.arrayHeader();
    if (![4, 5, 6, 8].includes(items)) reader.refuse(`the creation of a keyspace with ${items} items`);
    const name = reader.text();
    if (!isKeyspaceName(name)) reader.refuse(`the keyspace's name ${JSON.stringify(name.slice(0, 64))}`);
    const number = reader.uint();
    const mode = KEYSPACE_MODES[number] ?? reader.refuse(`the mode ${number} of a keyspace`);
    const token = reader.uint();
    const forwarded = reader.bool();
    if (items === 4) return { kind: "createKeyspace", name, mode, token, forwarded };
    if (items < 8) {
      const options = { colocated: reader.bool(), ...(items === 6 && { redeliver: reader.bool() }) };
      return { kind: "createKeyspace", name, mode, token, forwarded, ...options };
    }
    const [read, write] = [decodeQuorumLevel(reader), decodeQuorumLevel(reader)];
    const conflict = reader.uint();
    const conflicts = CONFLICTS[conflict] ?? reader.refuse(`the conflict resolution ${conflict}`);
    const quorum = { read, write, conflicts, ...(reader.bool() ? { sloppy: true } : {}) };
    return { kind: "createKeyspace", name, mode, token, forwarded, quorum };
  },
};

const createKeyspace = adminRequest({
  type: 48,
  changesCluster: () => true,
  target: "keyspaces",
  needsShards: true,
  body: createKeyspaceBody,
  describe: ({ name }) => `creation of keyspace ${JSON.stringify(name)}`,
});

/**
 * Changes how many replicas of a leaderless keyspace answer a request that does not say so itself. The answer
 * is the id.
 */
export interface ChangeKeyspace extends RequestOf<typeof changeKeyspace> {}
const changeKeyspace = adminRequest({
  type: 53,
  changesCluster: () => true,
  target: "keyspaces",
  needsShards: true,
  body: arrayBody("changeKeyspace", {
    id: KEYSPACE,
    read: QUORUM_LEVEL,
    write: QUORUM_LEVEL,
    forwarded: BOOL,
  }),
  describe: () => "change of a keyspace",
});

/**
 * Sets the size limit of a keyspace, or removes it with 0 bytes. Without `id`, it is the default keyspace.
 * The answer is `true`.
 */
export interface LimitKeyspace extends RequestOf<typeof limitKeyspace> {}
const limitKeyspace = adminRequest({
  type: 55,
  changesCluster: () => true,
  target: "keyspaces",
  needsShards: true,
  body: arrayBody("limitKeyspace", {
    id: orNil(KEYSPACE),
    bytes: UINT,
    whenFull: choice("the policy", WHEN_FULL),
    forwarded: BOOL,
  }),
  describe: () => "change of a size limit",
});

/** Turns redelivery on or off. Without `id`, it is the default keyspace. The answer is `true`. */
export interface SetRedelivery extends RequestOf<typeof setRedelivery> {}
const setRedelivery = adminRequest({
  type: 47,
  changesCluster: () => true,
  target: "keyspaces",
  needsShards: true,
  body: arrayBody("setRedelivery", { id: orNil(KEYSPACE), isOn: BOOL, forwarded: BOOL }),
  describe: () => "change of redelivery",
});

/**
 * Deletes a keyspace and all of its keys. The name may be used again. The answer is the id; the keys are
 * deleted later.
 */
export interface DropKeyspace extends RequestOf<typeof dropKeyspace> {}
const dropKeyspace = adminRequest({
  type: 49,
  changesCluster: () => true,
  target: "keyspaces",
  needsShards: true,
  body: arrayBody("dropKeyspace", { id: KEYSPACE, forwarded: BOOL }),
  describe: () => "drop of a keyspace",
});

export interface ListKeyspaces extends RequestOf<typeof listKeyspaces> {}
const listKeyspaces = adminRequest({
  type: 50,
  target: "keyspaces",
  needsShards: false,
  body: arrayBody("listKeyspaces", {
    /** `stale`: the receiving node answers; otherwise the system group's leader does. */
    consistency: CONSISTENCY,
    forwarded: BOOL,
  }),
  describe: () => "list of keyspaces",
});

/**
 * Compares the replicas of the shard's leaderless keyspaces. The shard's leader answers: without `sinceMs`
 * with its time; otherwise whether a repair that began then or later has reached all replicas: 1 yes, 0 not
 * yet, -1 the last one has missed a replica.
 */
export interface RepairRequest extends RequestOf<typeof repair> {}
const repair = adminRequest({
  type: 54,
  target: "administration",
  needsShards: true,
  body: arrayBody("repair", { shard: SHARD, sinceMs: orNil(UINT) }),
  describe: ({ shard }) => `repair of shard ${shard}`,
});

export const KEYSPACE_REQUESTS = {
  createKeyspace,
  changeKeyspace,
  limitKeyspace,
  setRedelivery,
  dropKeyspace,
  listKeyspaces,
  repair,
};

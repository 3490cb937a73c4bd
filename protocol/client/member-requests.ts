/** Requests that change the members of a cluster, and the replicas and leaders of its groups. */

import type { Program } from "../feature-level.ts";
import { type GroupId, groupId, isNodeId, type NodeId } from "../ids.ts";
import { SHARDS_MAX } from "../limits.ts";
import { BOOL, choice, type Item, listOf, NODE, orNil, SHARD, TEXT, UINT } from "./body-items.ts";
import { adminRequest, arrayBody, type Body, type RequestOf } from "./declare-request.ts";
import { decodeNode } from "./request-fields.ts";

/**
 * The maximum number of labels that are read. The cluster allows far fewer, and refuses the rest with an
 * error that explains it.
 */
const JOIN_LABELS_MAX = 256;
/** The maximum number of lost nodes that are read: more than a cluster can have. */
const LOST_MAX = 4096;

const SUCCESSOR: Item<NodeId | ""> = {
  encode: TEXT.encode,
  decode(reader) {
    const id = reader.text();
    return id === "" || isNodeId(id) ? id : reader.refuse("a successor with an invalid node id");
  },
};

const GROUP: Item<GroupId> = {
  encode: UINT.encode,
  decode(reader) {
    const group = reader.uint();
    return group <= SHARDS_MAX ? groupId(group) : reader.refuse(`the group ${group}`);
  },
};

/**
 * A node asks to join the cluster, or announces a new address. The answer is `joined`, when the system group
 * has committed it.
 */
export interface Join {
  readonly kind: "join";
  readonly node: NodeId;
  /** The id of its data directory. A node id belongs to one data directory forever. */
  readonly incarnation: string;
  /** `host:port` at which other nodes reach it. */
  readonly address: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly forwarded: boolean;
  /** Missing if the node runs 0.1.0. The cluster refuses such a node. */
  readonly program?: Program;
  /** The member whose replicas a new node takes over. Is sent only together with `program`. */
  readonly replaces?: NodeId | undefined;
}

const joinBody: Body<Join> = {
  byteFields: {},
  encode(writer, { node, incarnation, address, labels, forwarded, program, replaces }) {
    writer.arrayHeader(program === undefined ? 5 : replaces === undefined ? 7 : 8);
    writer.text(node);
    writer.text(incarnation);
    writer.text(address);
    const names = Object.keys(labels);
    writer.arrayHeader(names.length * 2);
    for (const name of names) {
      writer.text(name);
      writer.text(labels[name]!);
    }
    writer.bool(forwarded);
    if (program === undefined) return;
    writer.text(program.version);
    writer.uint(program.featureLevel);
    if (replaces !== undefined) writer.text(replaces);
  },
  decode(reader) {
    const fields = reader.arrayHeader();
    if (![5, 7, 8].includes(fields)) reader.refuse(`a body of ${fields} items instead of 5, 7 or 8`);
    const node = decodeNode(reader);
    const incarnation = reader.text();
    const address = reader.text();
    const items = reader.arrayHeader();
    if (items < 0 || items % 2 !== 0 || items > 2 * JOIN_LABELS_MAX) {
      reader.refuse(`${items} items of labels`);
    }
    const labels: [string, string][] = [];
    for (let i = 0; i < items; i += 2) labels.push([reader.text(), reader.text()]);
    const join = {
      kind: "join",
      node,
      incarnation,
      address,
      labels: Object.fromEntries(labels),
      forwarded: reader.bool(),
    } as const;
    if (fields === 5) return join;
    const program = { version: reader.text(), featureLevel: reader.uint() };
    return { ...join, program, ...(fields === 8 && { replaces: decodeNode(reader) }) };
  },
};

const join = adminRequest({
  type: 38,
  changesCluster: () => true,
  target: "administration",
  needsShards: false,
  body: joinBody,
  describe: ({ node }) => `join of node ${node}`,
});

/**
 * `drain`: moves all replicas from `node` to other nodes; it stays a member. `undrain`: lets it hold replicas
 * again. `remove`: drains it and removes it forever. `replace`: like `remove`, and `successor` gets its
 * replicas. The answer comes when the system group has committed the change; the replicas move afterwards.
 */
export interface ChangeMember extends RequestOf<typeof changeMember> {}
const changeMember = adminRequest({
  type: 35,
  changesCluster: () => true,
  target: "administration",
  needsShards: false,
  body: arrayBody("changeMember", {
    action: choice("the change of members", ["drain", "undrain", "remove", "replace"]),
    node: NODE,
    /** Empty for the other actions. */
    successor: SUCCESSOR,
    /** `true`: another node has forwarded the request, so the receiver does not forward it again. */
    forwarded: BOOL,
  }),
  describe: ({ action, node }) => `${action} of node ${node}`,
});

/**
 * Changes the replica that `node` has of `shard`, or of every shard (`undefined`). `add`: a learner, which
 * stays one. `promote`: the learner becomes a voter, and replaces another voter if there are enough.
 * `demote`: the voter becomes a learner, and another node becomes a voter. `remove`: removes a learner; with
 * `shard` also a voter, which another node replaces. The answer comes when the change is complete. The
 * cluster may move voters afterwards to balance them.
 */
export interface ChangeReplica extends RequestOf<typeof changeReplica> {}
const changeReplica = adminRequest({
  type: 40,
  changesCluster: () => true,
  target: "administration",
  needsShards: false,
  body: arrayBody("changeReplica", {
    action: choice("the change of a replica", ["add", "promote", "demote", "remove"]),
    node: NODE,
    shard: orNil(SHARD),
    forwarded: BOOL,
  }),
  describe: ({ action, node, shard }) =>
    `${action} of ${node} in ${shard === undefined ? "every shard" : `shard ${shard}`}`,
});

/**
 * Asks for current and planned moves of replicas. With `dryRun` the receiving node answers from what it
 * knows. Otherwise the system group's leader looks for necessary moves at once, and answers.
 */
export interface Rebalance extends RequestOf<typeof rebalance> {}
const rebalance = adminRequest({
  type: 39,
  changesCluster: ({ dryRun }) => !dryRun,
  target: "administration",
  needsShards: false,
  body: arrayBody("rebalance", { dryRun: BOOL, forwarded: BOOL }),
  describe: ({ dryRun }) => (dryRun ? "dry run of a rebalance" : "rebalance"),
});

/**
 * Shuts out the nodes `lost` for good, and continues `groups` from the receiving node's replicas alone. The
 * majority of each group must be lost.
 */
export interface Recover extends RequestOf<typeof recover> {}
const recover = adminRequest({
  type: 41,
  changesCluster: () => true,
  target: "administration",
  needsShards: false,
  body: arrayBody("recover", {
    lost: listOf(NODE, LOST_MAX, "lost nodes"),
    groups: listOf(GROUP, SHARDS_MAX + 1, "groups"),
  }),
  describe: ({ lost }) => `recovery without ${lost.join(", ")}`,
});

/**
 * Transfers the leadership of `shard` to `to`; without `shard`, of all shards that the receiving node leads.
 */
export interface TransferLeader extends RequestOf<typeof transferLeader> {}
const transferLeader = adminRequest({
  type: 36,
  changesCluster: () => true,
  target: "administration",
  needsShards: true,
  body: arrayBody("transferLeader", { to: NODE, shard: orNil(SHARD), forwarded: BOOL }),
  describe: ({ to }) => `transfer of leadership to ${to}`,
});

/**
 * Splits a group so that a new group begins at the shard `at`. Succeeds at once if one begins there already.
 */
export interface SplitGroup extends RequestOf<typeof splitGroup> {}
const splitGroup = adminRequest({
  type: 61,
  changesCluster: () => true,
  target: "administration",
  needsShards: true,
  body: arrayBody("splitGroup", {
    at: SHARD,
    /** Only a node of 0.9.0 reads it, and splits a pinned group only if it is set. */
    isForced: BOOL,
    forwarded: BOOL,
  }),
  describe: ({ at }) => `split at shard ${at}`,
});

/**
 * Sets the number of voters of every group, or with `dryRun` only checks it. The answer has a line for each
 * warning about the change. It comes when the system group has committed the number; the replicas follow
 * afterwards.
 */
export interface SetReplicas extends RequestOf<typeof setReplicas> {}
const setReplicas = adminRequest({
  type: 44,
  changesCluster: ({ dryRun }) => !dryRun,
  target: "administration",
  needsShards: true,
  body: arrayBody("setReplicas", { replicas: UINT, dryRun: BOOL, forwarded: BOOL }),
  describe: ({ dryRun, replicas }) => `${dryRun ? "dry run of a " : ""}change to ${replicas} replicas`,
});

/**
 * Turns the automatic splits of Raft groups on or off. The answer comes when the system group has committed
 * the setting.
 */
export interface SetAutoSplit extends RequestOf<typeof setAutoSplit> {}
const setAutoSplit = adminRequest({
  type: 46,
  changesCluster: () => true,
  target: "administration",
  needsShards: true,
  body: arrayBody("setAutoSplit", { isOn: BOOL, forwarded: BOOL }),
  describe: ({ isOn }) => `change of auto-split to ${isOn ? "on" : "off"}`,
});

export const MEMBER_REQUESTS = {
  join,
  changeMember,
  changeReplica,
  rebalance,
  recover,
  transferLeader,
  splitGroup,
  setReplicas,
  setAutoSplit,
};

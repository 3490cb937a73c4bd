/** Requests about the cluster and its nodes, as rows of the table of request kinds. */

import { decodeObject, encodeObject } from "../cbor-object.ts";
import { type GroupId, groupId, isKeyspaceName, isNodeId, type NodeId } from "../ids.ts";
import { SHARDS_MAX } from "../limits.ts";
import type {
  AdminRequest,
  ChangeMember,
  ChangeReplica,
  ClientsSubject,
  KeyspaceMode,
  QuorumSettings,
} from "../messages.ts";
import { REQUIREMENTS } from "../requirements.ts";
import { BACKUP_REQUESTS } from "./backup-requests.ts";
import { functionChangeSchema } from "./function-libraries.ts";
import {
  decodeConsistency,
  decodeKeyspaceId,
  decodeNode,
  decodeQuorumLevel,
  decodeShard,
  decodeShardOrNil,
  encodeConsistency,
  encodeQuorumLevel,
  encodeShardOrNil,
  expectItems,
} from "./request-fields.ts";
import type { RequestKind } from "./request-kind.ts";
import { CHANGE_RESTORE } from "./restore-requests.ts";

const CONFLICTS = ["lww", "siblings", "counter"] as const satisfies readonly QuorumSettings["conflicts"][];
const CLIENTS_SUBJECTS = [
  "publish",
  "publishToShard",
  "channels",
  "shardChannels",
  "patterns",
  "commands",
  "keyEvents",
  "listClients",
  "killClients",
  "revokeFunctions",
  "wake",
  "unblock",
  "invalidate",
  "slowCommands",
] as const satisfies readonly ClientsSubject[];
const KEYSPACE_MODES = ["raft", "quorum"] as const satisfies readonly KeyspaceMode[];
const STATUS_SCOPES = ["node", "cluster"] as const;
const MEMBER_ACTIONS = [
  "drain",
  "undrain",
  "remove",
  "replace",
] as const satisfies readonly ChangeMember["action"][];
const REPLICA_ACTIONS = [
  "add",
  "promote",
  "demote",
  "remove",
] as const satisfies readonly ChangeReplica["action"][];
/** Most labels that are read. The cluster allows far fewer, and refuses the rest with an error that explains it. */
const JOIN_LABELS_MAX = 256;
/** Most lost nodes that are read: more than a cluster can have. */
const LOST_MAX = 4096;

/** Most rules that are read. A user has far fewer. */
export const USER_RULES_MAX = 4096;

/** What all of them have in common. */
const ADMIN = { access: "admin", retry: "always", byteFields: {} } as const;
const CHANGE = { ...ADMIN, changesCluster: () => true } as const;

export const ADMIN_REQUESTS = {
  ...BACKUP_REQUESTS,
  closeSnapshot: {
    type: 22,
    ...ADMIN,
    target: "node",
    needsShards: true,
    encode(writer, { snapshot }) {
      writer.arrayHeader(1);
      writer.uint(snapshot);
    },
    decode(reader) {
      expectItems(reader, 1);
      return { kind: "closeSnapshot", snapshot: reader.uint() };
    },
  },
  ping: {
    type: 32,
    ...ADMIN,
    target: "node",
    needsShards: false,
    encode(writer) {
      writer.arrayHeader(0);
    },
    decode(reader) {
      expectItems(reader, 0);
      return { kind: "ping" };
    },
  },
  topology: {
    type: 33,
    ...ADMIN,
    target: "node",
    needsShards: false,
    encode(writer, { known, subscribe, forward }) {
      writer.arrayHeader(forward === undefined ? 2 : 3);
      if (known === undefined) writer.nil();
      else writer.uint(known);
      writer.bool(subscribe);
      if (forward !== undefined) writer.bool(forward);
    },
    decode(reader) {
      const items = reader.arrayHeader();
      if (items !== 2 && items !== 3) reader.refuse("an array that has neither 2 nor 3 items");
      const known = reader.takeNil() ? undefined : reader.uint();
      const subscribe = reader.bool();
      return { kind: "topology", known, subscribe, ...(items === 3 ? { forward: reader.bool() } : {}) };
    },
  },
  status: {
    type: 34,
    ...ADMIN,
    target: "node",
    needsShards: false,
    encode(writer, { scope }) {
      writer.arrayHeader(1);
      writer.uint(STATUS_SCOPES.indexOf(scope));
    },
    decode(reader) {
      expectItems(reader, 1);
      const number = reader.uint();
      return {
        kind: "status",
        scope: STATUS_SCOPES[number] ?? reader.refuse(`the status scope ${number}`),
      };
    },
    describe: ({ scope }) => `status of the ${scope}`,
  },
  changeMember: {
    type: 35,
    ...CHANGE,
    target: "administration",
    needsShards: false,
    encode(writer, request) {
      writer.arrayHeader(4);
      writer.uint(MEMBER_ACTIONS.indexOf(request.action));
      writer.text(request.node);
      writer.text(request.successor);
      writer.bool(request.forwarded);
    },
    decode(reader) {
      expectItems(reader, 4);
      const number = reader.uint();
      const action = MEMBER_ACTIONS[number] ?? reader.refuse(`the change of members ${number}`);
      const node = decodeNode(reader);
      const successor = reader.text();
      if (successor !== "" && !isNodeId(successor)) return reader.refuse("a successor that is no node id");
      return { kind: "changeMember", action, node, successor, forwarded: reader.bool() };
    },
    describe: ({ action, node }) => `${action} of node ${node}`,
  },
  transferLeader: {
    type: 36,
    ...CHANGE,
    target: "administration",
    needsShards: true,
    encode(writer, request) {
      writer.arrayHeader(3);
      writer.text(request.to);
      encodeShardOrNil(writer, request.shard);
      writer.bool(request.forwarded);
    },
    decode(reader) {
      expectItems(reader, 3);
      const to = decodeNode(reader);
      const shard = decodeShardOrNil(reader);
      return { kind: "transferLeader", to, shard, forwarded: reader.bool() };
    },
    describe: ({ to }) => `transfer of leadership to ${to}`,
  },
  groupLog: {
    type: 37,
    ...ADMIN,
    target: "administration",
    needsShards: false,
    encode(writer, { shard, limit }) {
      writer.arrayHeader(2);
      encodeShardOrNil(writer, shard);
      writer.uint(limit);
    },
    decode(reader) {
      expectItems(reader, 2);
      const shard = decodeShardOrNil(reader);
      return { kind: "groupLog", shard, limit: reader.uint() };
    },
    describe: () => "reading a group's log",
  },
  join: {
    type: 38,
    ...CHANGE,
    target: "administration",
    needsShards: false,
    encode(writer, { node, incarnation, address, labels, forwarded, program }) {
      writer.arrayHeader(program === undefined ? 5 : 7);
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
    },
    decode(reader) {
      const fields = reader.arrayHeader();
      if (fields !== 5 && fields !== 7) reader.refuse(`a body of ${fields} items instead of 5 or 7`);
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
      return { ...join, program: { version: reader.text(), featureLevel: reader.uint() } };
    },
    describe: ({ node }) => `join of node ${node}`,
  },
  rebalance: {
    type: 39,
    ...ADMIN,
    changesCluster: ({ dryRun }) => !dryRun,
    target: "administration",
    needsShards: false,
    encode(writer, { dryRun, forwarded }) {
      writer.arrayHeader(2);
      writer.bool(dryRun);
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 2);
      const dryRun = reader.bool();
      return { kind: "rebalance", dryRun, forwarded: reader.bool() };
    },
    describe: ({ dryRun }) => (dryRun ? "dry run of a rebalance" : "rebalance"),
  },
  changeReplica: {
    type: 40,
    ...CHANGE,
    target: "administration",
    needsShards: false,
    encode(writer, request) {
      writer.arrayHeader(4);
      writer.uint(REPLICA_ACTIONS.indexOf(request.action));
      writer.text(request.node);
      encodeShardOrNil(writer, request.shard);
      writer.bool(request.forwarded);
    },
    decode(reader) {
      expectItems(reader, 4);
      const number = reader.uint();
      const action = REPLICA_ACTIONS[number] ?? reader.refuse(`the change of a replica ${number}`);
      const node = decodeNode(reader);
      const shard = decodeShardOrNil(reader);
      return { kind: "changeReplica", action, node, shard, forwarded: reader.bool() };
    },
    describe: ({ action, node, shard }) =>
      `${action} of ${node} in ${shard === undefined ? "every shard" : `shard ${shard}`}`,
  },
  recover: {
    type: 41,
    ...CHANGE,
    target: "administration",
    needsShards: false,
    encode(writer, { lost, groups }) {
      writer.arrayHeader(2);
      writer.arrayHeader(lost.length);
      for (const node of lost) writer.text(node);
      writer.arrayHeader(groups.length);
      for (const group of groups) writer.uint(group);
    },
    decode(reader) {
      expectItems(reader, 2);
      const nodes = reader.arrayHeader();
      if (nodes < 0 || nodes > LOST_MAX) reader.refuse(`${nodes} lost nodes`);
      const lost: NodeId[] = [];
      for (let i = 0; i < nodes; i++) lost.push(decodeNode(reader));
      const count = reader.arrayHeader();
      if (count < 0 || count > SHARDS_MAX + 1) reader.refuse(`${count} groups`);
      const groups: GroupId[] = [];
      for (let i = 0; i < count; i++) {
        const group = reader.uint();
        groups.push(group <= SHARDS_MAX ? groupId(group) : reader.refuse(`the group ${group}`));
      }
      return { kind: "recover", lost, groups };
    },
    describe: ({ lost }) => `recovery without ${lost.join(", ")}`,
  },
  createKeyspace: {
    type: 48,
    ...CHANGE,
    featureFor: ({ mode, colocated }) =>
      mode === "quorum" ? "leaderless" : colocated ? "colocated" : undefined,
    target: "keyspaces",
    needsShards: true,
    encode(writer, request) {
      const { quorum } = request;
      const isColocated = request.colocated === true;
      writer.arrayHeader(quorum !== undefined ? 8 : isColocated ? 5 : 4);
      writer.text(request.name);
      writer.uint(KEYSPACE_MODES.indexOf(request.mode));
      writer.uint(request.token);
      writer.bool(request.forwarded);
      if (quorum === undefined) {
        if (isColocated) writer.bool(true);
        return;
      }
      encodeQuorumLevel(writer, quorum.read);
      encodeQuorumLevel(writer, quorum.write);
      writer.uint(CONFLICTS.indexOf(quorum.conflicts));
      writer.bool(quorum.sloppy === true);
    },
    decode(reader) {
      const items = reader.arrayHeader();
      if (items !== 4 && items !== 5 && items !== 8)
        reader.refuse(`the creation of a keyspace with ${items} items`);
      const name = reader.text();
      if (!isKeyspaceName(name)) reader.refuse(`the keyspace's name ${JSON.stringify(name.slice(0, 64))}`);
      const number = reader.uint();
      const mode = KEYSPACE_MODES[number] ?? reader.refuse(`the mode ${number} of a keyspace`);
      const token = reader.uint();
      const forwarded = reader.bool();
      if (items === 4) return { kind: "createKeyspace", name, mode, token, forwarded };
      if (items === 5) {
        return { kind: "createKeyspace", name, mode, token, forwarded, colocated: reader.bool() };
      }
      const [read, write] = [decodeQuorumLevel(reader), decodeQuorumLevel(reader)];
      const conflict = reader.uint();
      const conflicts = CONFLICTS[conflict] ?? reader.refuse(`the conflict resolution ${conflict}`);
      const quorum = { read, write, conflicts, ...(reader.bool() ? { sloppy: true } : {}) };
      return { kind: "createKeyspace", name, mode, token, forwarded, quorum };
    },
    describe: ({ name }) => `creation of keyspace ${JSON.stringify(name)}`,
  },
  changeKeyspace: {
    type: 53,
    ...CHANGE,
    feature: "leaderless",
    target: "keyspaces",
    needsShards: true,
    encode(writer, { id, read, write, forwarded }) {
      writer.arrayHeader(4);
      writer.uint(id);
      encodeQuorumLevel(writer, read);
      encodeQuorumLevel(writer, write);
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 4);
      const id = decodeKeyspaceId(reader);
      const [read, write] = [decodeQuorumLevel(reader), decodeQuorumLevel(reader)];
      return { kind: "changeKeyspace", id, read, write, forwarded: reader.bool() };
    },
    describe: ({ id }) => `change of keyspace ${id}`,
  },
  repair: {
    type: 54,
    ...ADMIN,
    feature: "leaderless",
    target: "administration",
    needsShards: true,
    encode(writer, { shard, sinceMs }) {
      writer.arrayHeader(2);
      writer.uint(shard);
      if (sinceMs === undefined) writer.nil();
      else writer.uint(sinceMs);
    },
    decode(reader) {
      expectItems(reader, 2);
      const shard = decodeShard(reader);
      return { kind: "repair", shard, sinceMs: reader.takeNil() ? undefined : reader.uint() };
    },
    describe: ({ shard }) => `repair of shard ${shard}`,
  },
  dropKeyspace: {
    type: 49,
    ...CHANGE,
    target: "keyspaces",
    needsShards: true,
    encode(writer, { id, forwarded }) {
      writer.arrayHeader(2);
      writer.uint(id);
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 2);
      const id = decodeKeyspaceId(reader);
      return { kind: "dropKeyspace", id, forwarded: reader.bool() };
    },
    describe: ({ id }) => `drop of keyspace ${id}`,
  },
  listKeyspaces: {
    type: 50,
    ...ADMIN,
    target: "keyspaces",
    needsShards: false,
    encode(writer, { consistency, forwarded }) {
      writer.arrayHeader(2);
      encodeConsistency(writer, consistency);
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 2);
      const consistency = decodeConsistency(reader);
      return { kind: "listKeyspaces", consistency, forwarded: reader.bool() };
    },
    describe: () => "list of keyspaces",
  },
  redisClients: {
    type: 52,
    ...ADMIN,
    receiverFeature: "redisClients",
    target: "node",
    needsShards: false,
    byteFields: { name: true, content: true },
    encode(writer, { node, subject, name, content }) {
      writer.arrayHeader(4);
      writer.text(node);
      writer.uint(CLIENTS_SUBJECTS.indexOf(subject));
      writer.bytes(name);
      writer.bytes(content);
    },
    decode(reader) {
      expectItems(reader, 4);
      const node = decodeNode(reader);
      const number = reader.uint();
      const subject = CLIENTS_SUBJECTS[number] ?? reader.refuse(`the subject ${number}`);
      const name = reader.bytes();
      return { kind: "redisClients", node, subject, name, content: reader.bytes() };
    },
    describe: ({ subject, node }) => `${subject} for the Redis clients of ${node}`,
  },
  authenticate: {
    type: 56,
    ...ADMIN,
    target: "node",
    needsShards: false,
    byteFields: { password: true },
    encode(writer, { user, password }) {
      writer.arrayHeader(2);
      writer.text(user);
      writer.bytes(password);
    },
    decode(reader) {
      expectItems(reader, 2);
      return { kind: "authenticate", user: reader.text(), password: reader.bytes() };
    },
    // Not the user: some people type their password there.
    describe: () => "authentication",
  },
  changeUser: {
    type: 57,
    ...CHANGE,
    feature: "users",
    target: "administration",
    needsShards: false,
    encode(writer, { user, rules, forwarded }) {
      writer.arrayHeader(3);
      writer.text(user);
      if (rules === undefined) writer.nil();
      else {
        writer.arrayHeader(rules.length);
        for (const rule of rules) writer.text(rule);
      }
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 3);
      const user = reader.text();
      if (reader.takeNil()) return { kind: "changeUser", user, rules: undefined, forwarded: reader.bool() };
      const count = reader.arrayHeader();
      if (count < 0 || count > USER_RULES_MAX) reader.refuse(`${count} rules of a user`);
      const rules = Array.from({ length: count }, () => reader.text());
      return { kind: "changeUser", user, rules, forwarded: reader.bool() };
    },
    describe: ({ user }) => `change of user ${JSON.stringify(user)}`,
  },
  listUsers: {
    type: 58,
    ...ADMIN,
    feature: "users",
    target: "administration",
    needsShards: false,
    encode(writer) {
      writer.arrayHeader(0);
    },
    decode(reader) {
      expectItems(reader, 0);
      return { kind: "listUsers" };
    },
    describe: () => "list of users",
  },
  createToken: {
    type: 59,
    ...CHANGE,
    feature: "users",
    target: "administration",
    needsShards: false,
    encode(writer, { forwarded }) {
      writer.arrayHeader(1);
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 1);
      return { kind: "createToken", forwarded: reader.bool() };
    },
    describe: () => "creation of a token",
  },
  changeRequirement: {
    type: 60,
    ...CHANGE,
    feature: "requirements",
    target: "administration",
    needsShards: false,
    encode(writer, { name, isRequired, forwarded }) {
      writer.arrayHeader(3);
      writer.uint(REQUIREMENTS.indexOf(name));
      writer.bool(isRequired);
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 3);
      const number = reader.uint();
      const name = REQUIREMENTS[number] ?? reader.refuse(`the requirement ${number}`);
      return { kind: "changeRequirement", name, isRequired: reader.bool(), forwarded: reader.bool() };
    },
    describe: ({ name }) => `change of the requirement ${name}`,
  },
  splitGroup: {
    type: 61,
    ...CHANGE,
    feature: "groups",
    target: "administration",
    needsShards: true,
    encode(writer, { at, isForced, forwarded }) {
      writer.arrayHeader(3);
      writer.uint(at);
      writer.bool(isForced);
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 3);
      return {
        kind: "splitGroup",
        at: decodeShard(reader),
        isForced: reader.bool(),
        forwarded: reader.bool(),
      };
    },
    describe: ({ at }) => `split at shard ${at}`,
  },
  changeRestore: CHANGE_RESTORE,
  changeFunctions: {
    type: 62,
    ...CHANGE,
    feature: "functions",
    target: "administration",
    needsShards: false,
    encode(writer, { change, forwarded }) {
      writer.arrayHeader(2);
      writer.bytes(encodeObject(change));
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 2);
      const change = functionChangeSchema(decodeObject(reader.bytes()), "change");
      return { kind: "changeFunctions", change, forwarded: reader.bool() };
    },
    describe: () => "change of the function libraries",
  },
  readFunctions: {
    type: 63,
    ...ADMIN,
    feature: "functions",
    target: "administration",
    needsShards: false,
    encode(writer, { node, version, forwarded }) {
      writer.arrayHeader(3);
      writer.text(node);
      writer.text(version);
      writer.bool(forwarded);
    },
    decode(reader) {
      expectItems(reader, 3);
      return {
        kind: "readFunctions",
        node: decodeNode(reader),
        version: reader.text(),
        forwarded: reader.bool(),
      };
    },
    describe: () => "read of the function libraries",
  },
} as const satisfies {
  readonly [Kind in AdminRequest["kind"]]: RequestKind<Extract<AdminRequest, { readonly kind: Kind }>>;
};

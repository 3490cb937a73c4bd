/** Requests about the state of one node, and for its view of the cluster. */

import { BYTES, choice, NODE, orNil, SHARD, TEXT, UINT } from "./body-items.ts";
import { adminRequest, arrayBody, type Body, type RequestOf } from "./declare-request.ts";
import { previewSplit } from "./split-preview.ts";

const ping = adminRequest({
  type: 32,
  target: "node",
  needsShards: false,
  body: arrayBody("ping", {}),
});

/** Asks for the nodes, and for the replicas and the leader of each shard. */
export interface TopologyRequest {
  readonly kind: "topology";
  /** The `view` of the client's topology. If the node has the same, it answers `unchanged`. */
  readonly known: number | undefined;
  /** Send the topology again whenever it changes, under this request's id, until the connection ends. */
  readonly subscribe: boolean;
  /**
   * Whether the node forwards this connection's later requests to their leaders instead of redirecting them.
   * Absent: no change.
   */
  readonly forward?: boolean;
}

const topologyBody: Body<TopologyRequest> = {
  byteFields: {},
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
};

const topology = adminRequest({
  type: 33,
  target: "node",
  needsShards: false,
  body: topologyBody,
});

/** Asks for the topology once. */
export const ASK_TOPOLOGY: TopologyRequest = { kind: "topology", known: undefined, subscribe: false };

/** Asks for the status of the receiving `node`, or of the whole `cluster`. */
const status = adminRequest({
  type: 34,
  target: "node",
  needsShards: false,
  body: arrayBody("status", { scope: choice("the status scope", ["node", "cluster"]) }),
  describe: ({ scope }) => `status of the ${scope}`,
});

/**
 * Asks for the state of the node's replica of a shard (`undefined`: of the system group) and its last `limit`
 * log entries.
 */
export interface GroupLogRequest extends RequestOf<typeof groupLog> {}
const groupLog = adminRequest({
  type: 37,
  target: "administration",
  needsShards: false,
  body: arrayBody("groupLog", { shard: orNil(SHARD), limit: UINT }),
  describe: () => "reading a group's log",
});

/** Closes a snapshot of the receiving node before its lease ends. */
export interface CloseSnapshot extends RequestOf<typeof closeSnapshot> {}
const closeSnapshot = adminRequest({
  type: 22,
  target: "node",
  needsShards: true,
  body: arrayBody("closeSnapshot", { snapshot: UINT }),
});

/** See `RedisClients`. */
export type ClientsSubject = (typeof CLIENTS_SUBJECTS)[number];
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
  "sharedState",
  "scripts",
  "loadedScripts",
  "cursor",
  "metadataVersion",
  "grantVacancy",
  "revokeVacancy",
  "searchCursor",
  "lostMessages",
  "stepMessages",
  "pause",
  "commitPause",
  "confirmPause",
] as const;

/**
 * Concerns the Redis clients of `node`, which alone knows them. `publish` and `publishToShard`: sends the
 * message `content` to the subscribers of the channel `name`; the answer is their number. `channels`,
 * `shardChannels` and `patterns` return what clients have subscribed to, as far as the glob `name` matches
 * it: a CBOR array of each name and its number of subscribers. `commands` returns the commands that clients
 * have sent since the same question before, as lines of MONITOR. It waits until there are some, for a second
 * at most. `name` identifies the monitor; `content` has its options (`command-list.ts`). `keyEvents` does the
 * same for what happens to keys, and `invalidate` passes invalidations to the connection `name`; `README.md`
 * has the details. `listClients` returns the lines of CLIENT LIST, and `killClients` the number of
 * connections that CLIENT KILL has closed; `content` has the options of the command. `wake` repeats the
 * blocking command of the client whose decimal id is `name`, and returns whether there is one. The response
 * may wait for the repeated command, and is `false` if the client leaves meanwhile. `unblock` ends
 * that command; `content` is TIMEOUT or ERROR. `slowCommands` returns the newest entries of the slow log, as
 * JSON. `sharedState` exchanges the state in `name`, and `scripts` returns the scripts whose hashes are in
 * `content`. `loadedScripts` offers and copies scripts, `cursor`
 * returns the position of the SCAN cursor `name`, and `metadataVersion` the version of the node's metadata.
 * The `name` of `grantVacancy` and `revokeVacancy` is the sender. `searchCursor` returns the next page of an
 * aggregation. `lostMessages` reports the channels in which the node may have missed messages of the sender
 * `name`, and `stepMessages` says that the sender publishes from scripts or transactions.
 * `pause` begins the `StoredPause` in `name`, or ends the pause if `name` is empty, `commitPause` logs it,
 * and `confirmPause` waits until the node has the metadata version `name` and no writes in flight.
 */
export interface RedisClients extends RequestOf<typeof redisClients> {}
const redisClients = adminRequest({
  type: 52,
  target: "node",
  needsShards: false,
  body: arrayBody("redisClients", {
    node: NODE,
    subject: choice("the subject", CLIENTS_SUBJECTS),
    name: BYTES,
    content: BYTES,
  }),
  describe: ({ subject, node }) => `${subject} for the Redis clients of ${node}`,
});

/**
 * Asks for the receiver's request `history` or its `busiest` keys and commands, as JSON. It lists only keys
 * that `user` may see.
 */
export interface Activity extends RequestOf<typeof activity> {}
const activity = adminRequest({
  type: 45,
  target: "node",
  needsShards: false,
  body: arrayBody("activity", { subject: choice("the subject", ["history", "busiest"]), user: orNil(TEXT) }),
});

export const NODE_REQUESTS = {
  ping,
  topology,
  status,
  groupLog,
  closeSnapshot,
  redisClients,
  activity,
  previewSplit,
};

/**
 * Every setting of a node. A new one needs an entry here and a property of `NodeConfig` (`config.ts`), which
 * `node/command-line/node-arguments.ts` fills; its flag, its key in a configuration file and its help follow
 * from the entry.
 */

import { isNodeId, type NodeId } from "../../protocol/ids.ts";
import { REPLICAS_MAX, SHARDS_MAX } from "../../protocol/limits.ts";
import { LOG_FORMATS, LOG_LEVELS, type LogFormat, type LogLevel } from "../env/env.ts";
import { readTextFile } from "../env/text-file.ts";
import { parseAddress } from "../lib/address.ts";
import { faultOfLabels, isShardCount, VIRTUAL_NODES_MAX } from "./cluster-settings.ts";
import {
  DEFAULT_HISTORY_MIB,
  DEFAULT_HISTORY_MS,
  DEFAULT_HOST,
  DEFAULT_MOVE_MIB_PER_SECOND,
  DEFAULT_PORT,
  DEFAULT_REPLICAS,
  DEFAULT_SHARDS,
  DEFAULT_VIRTUAL_NODES,
  type Member,
  memberAt,
} from "./config.ts";
import { numberFrom, oneOf, type Setting, SettingError, wholeNumber } from "./setting.ts";
import { TIMING_SETTINGS } from "./timings.ts";

const MOVE_MIB_PER_SECOND_MAX = 65_536;
const WEEK_MS = 604_800_000;
/** The log is kept in whole segments, and watchers need two of them. */
const HISTORY_MIB_MIN = 128;
const HISTORY_MIB_MAX = 16_384;

export const NODE_SETTINGS = {
  id: setting<NodeId>({
    placeholder: "id",
    help: "name of this node: letters, digits, . _ -",
    parse: parseId,
  }),
  port: setting<number>({
    placeholder: "port",
    help: "port for clients, Redis clients and other nodes",
    default: DEFAULT_PORT,
    parse: numberFrom(1, 65_535),
  }),
  host: setting<string>({
    placeholder: "host",
    help: `address to listen on (default: the host of this node in --peers, else ${DEFAULT_HOST})`,
    parse: parseHost,
  }),
  data: setting<string>({
    placeholder: "directory",
    help: "data directory (default: ./data/<id>)",
    parse: parseDirectory,
  }),
  peers: setting<readonly Member[]>({
    placeholder: "list",
    help: "create a cluster of these nodes, which include this one: n1=host:port,n2=host:port,...; at a later start, a list of all members sets their new addresses",
    parse: parsePeers,
  }),
  join: setting<readonly string[]>({
    placeholder: "list",
    help: "join a running cluster at the first start, through any of these nodes: host:port,host:port,...; a host name stands for all its addresses",
    parse: parseSeeds,
  }),
  replaces: setting<NodeId>({
    placeholder: "id",
    help: "with --join: take over the replicas of this member, and count as one node with it, so that no Raft group splits; flotilla replace completes the change",
    parse: parseId,
  }),
  joinTokenFile: setting<string>({
    placeholder: "file",
    help: "read the token for joining a cluster with users from this file: see flotilla token --help",
    parse: readSecret,
  }),
  supersedeStart: setting<number>({
    placeholder: "number",
    help: "readmit a data directory that the cluster refuses as an outdated copy; may lose writes, so read docs/internals/copied-directories.md first",
    parse: numberFrom(1, 1_000_000_000),
  }),
  advertise: setting<string>({
    placeholder: "address",
    help: "host:port where clients and other nodes reach this node, if it differs from the address to listen on",
    parse: parseAdvertised,
  }),
  httpPort: setting<number>({
    placeholder: "port",
    help: "port for the console, HTTP API, metrics and probes (default: none)",
    parse: numberFrom(1, 65_535),
  }),
  httpBind: setting<string>({
    placeholder: "host",
    help: "address on which the HTTP port listens (default: the same as --host)",
    parse: parseHost,
  }),
  httpAdvertise: setting<string>({
    placeholder: "address",
    help: "host:port to which other nodes redirect HTTP clients (default: the advertised host and --http-port)",
    parse: parseAdvertised,
  }),
  httpHosts: setting<readonly string[]>({
    placeholder: "list",
    help: "additional host names that HTTP clients may use, such as that of a load balancer: name,name,...",
    isRepeatable: true,
    parse: parseHostNames,
  }),
  label: setting<Readonly<Record<string, string>>>({
    placeholder: "name=value",
    help: "failure domain or capacity of this node: host=a, zone=x, weight=2 (repeat the flag, or separate labels by commas)",
    isRepeatable: true,
    parse: parseLabels,
  }),
  shards: setting<number>({
    placeholder: "number",
    help: `number of shards of a new cluster: a power of two up to ${SHARDS_MAX}`,
    default: DEFAULT_SHARDS,
    parse: parseShards,
  }),
  groups: setting<number | "auto">({
    placeholder: "number",
    help: "fixed number of Raft groups of a new cluster, or auto: groups split as nodes join (default: auto; with --shards or --redirect moved, one per shard)",
    parse: parseGroups,
  }),
  replicas: setting<number>({
    placeholder: "number",
    help: "number of nodes that store each shard of a new cluster",
    default: DEFAULT_REPLICAS,
    parse: numberFrom(1, REPLICAS_MAX),
  }),
  virtualNodes: setting<number>({
    placeholder: "number",
    help: "number of positions that each node of a new cluster has on the hash ring",
    default: DEFAULT_VIRTUAL_NODES,
    parse: numberFrom(1, VIRTUAL_NODES_MAX),
  }),
  redirect: setting<"forward" | "moved">({
    placeholder: "mode",
    help: "for keys of another node, Redis and HTTP clients get the answer (forward), or MOVED and 307 (moved)",
    default: "forward",
    parse: oneOf(["forward", "moved"]),
  }),
  redisOutage: setting<"errors" | "reconnect">({
    placeholder: "mode",
    help: "in an outage, Redis clients get CLUSTERDOWN, TRYAGAIN or TIMEOUT (errors), or LOADING or a closed connection, after which most libraries send the command again (reconnect)",
    default: "errors",
    parse: oneOf(["errors", "reconnect"]),
  }),
  sentinelNames: setting<readonly string[]>({
    placeholder: "list",
    help: "master names that SENTINEL MASTERS lists: name,name,... (default: mymaster)",
    isRepeatable: true,
    parse: parseSentinelNames,
  }),
  sentinelMaster: setting<"spread" | "leader">({
    placeholder: "mode",
    help: "in a cluster of more than three nodes, Sentinel names a node by the client's IP address (spread), or one node for all clients (leader)",
    default: "spread",
    parse: oneOf(["spread", "leader"]),
  }),
  reportStandalone: setting<boolean>({
    placeholder: "",
    help: "refuse CLUSTER and report cluster_enabled:0 in INFO, for tools that would otherwise use Redis Cluster mode",
    default: false,
    isSwitch: true,
    parse: (text) => text === "true",
  }),
  resetFunctionVariables: setting<boolean>({
    placeholder: "",
    help: "when a function call must run again, reset the variables of its library if they cannot be restored",
    default: false,
    isSwitch: true,
    parse: (text) => text === "true",
  }),
  moveMibPerSecond: setting<number>({
    placeholder: "number",
    help: "bandwidth limit of the whole cluster for moving replicas to other nodes, and of each node for sending them",
    default: DEFAULT_MOVE_MIB_PER_SECOND,
    parse: numberFrom(1, MOVE_MIB_PER_SECOND_MAX),
  }),
  historyMs: setting<number>({
    placeholder: "ms",
    help: "keep changes at least this long, so that watchers and continuous backups can resume",
    default: DEFAULT_HISTORY_MS,
    parse: numberFrom(1000, WEEK_MS),
  }),
  historyMib: setting<number>({
    placeholder: "number",
    help: "size limit of the log that is kept for watchers and for replicas that lag",
    default: DEFAULT_HISTORY_MIB,
    parse: numberFrom(HISTORY_MIB_MIN, HISTORY_MIB_MAX),
  }),
  tlsCert: setting<string>({
    placeholder: "file",
    help: "certificate of this node (PEM), with --tls-key and --tls-ca: its port then accepts TLS connections as well as plain ones",
    parse: parseFile,
  }),
  tlsKey: setting<string>({
    placeholder: "file",
    help: "key of the certificate",
    parse: parseFile,
  }),
  tlsCa: setting<string>({
    placeholder: "file",
    help: "certificates of the authority that signs those of all nodes and users",
    parse: parseFile,
  }),
  clusterSecretFile: setting<string>({
    placeholder: "file",
    help: "read the shared secret from this file; nodes without certificates authenticate each other with it (default: cluster-secret in the data directory, if it exists)",
    parse: parseFile,
  }),
  requireTls: setting<boolean>({
    placeholder: "",
    help: "refuse connections without TLS, and connect to other nodes only with TLS",
    negationHelp: "accept connections without TLS again, unless the cluster requires TLS",
    default: false,
    isSwitch: true,
    parse: (text) => text === "true",
  }),
  requireAuth: setting<boolean>({
    placeholder: "",
    help: "refuse clients that have not authenticated as a user",
    negationHelp: "accept unauthenticated clients again, unless the cluster requires authentication",
    default: false,
    isSwitch: true,
    parse: (text) => text === "true",
  }),
  forgetTls: setting<boolean>({
    placeholder: "",
    help: "stop using the TLS files of the last start",
    default: false,
    isSwitch: true,
    parse: (text) => text === "true",
  }),
  forgetSecretFile: setting<boolean>({
    placeholder: "",
    help: "stop using the --cluster-secret-file of the last start",
    default: false,
    isSwitch: true,
    parse: (text) => text === "true",
  }),
  logLevel: setting<LogLevel>({
    placeholder: "level",
    help: `least important messages to log: ${LOG_LEVELS.join(", ")}`,
    default: "info",
    parse: oneOf(LOG_LEVELS),
  }),
  logFormat: setting<LogFormat>({
    placeholder: "format",
    help: "text, or json for one object per line",
    default: "text",
    parse: oneOf(LOG_FORMATS),
  }),
  ...TIMING_SETTINGS,
};

export type SettingKey = keyof typeof NODE_SETTINGS;
export type SettingValue<Key extends SettingKey> = ReturnType<(typeof NODE_SETTINGS)[Key]["parse"]>;
/** The text of each setting that was set. */
export type SettingTexts = { readonly [Key in SettingKey]?: string };

function setting<Value>(row: Setting<Value>): Setting<Value> {
  return row;
}

function parseId(text: string): NodeId {
  if (isNodeId(text) && /[A-Za-z0-9]/.test(text)) return text;
  throw new SettingError(`must be 1 to 64 letters, digits, dots, _ or -, found "${text}"`);
}

function parseHost(text: string): string {
  if (text !== "" && !/[\s[\]]/.test(text)) return text;
  throw new SettingError(`must be a host name or an address, found "${text}"`);
}

function parseHostNames(text: string): readonly string[] {
  const names = text.split(",").map((name) => name.trim());
  const invalid = names.find((name) => !/^[\w.-]+$/.test(name));
  if (invalid === undefined) return names;
  throw new SettingError(`must list host names without scheme or port, found "${invalid}"`);
}

function parseSentinelNames(text: string): readonly string[] {
  const names = text.split(",").map((name) => name.trim());
  const invalid = names.find((name) => !/^[!-~]+$/.test(name));
  if (invalid === undefined) return [...new Set(names)];
  throw new SettingError(`must list names of visible ASCII characters, found ${JSON.stringify(invalid)}`);
}

function parseDirectory(text: string): string {
  if (text !== "") return text;
  throw new SettingError("must name a directory");
}

function parseFile(text: string): string {
  if (text !== "") return text;
  throw new SettingError("must name a file");
}

/** The content of a file that has a secret. */
function readSecret(path: string): string {
  let text: string;
  try {
    text = readTextFile(path).trim();
  } catch (error) {
    throw new SettingError(`can't be read: ${(((error as Error).cause ?? error) as Error).message}`);
  }
  if (text !== "") return text;
  throw new SettingError(`names ${path}, which is empty`);
}

/** Sorted by id. */
function parsePeers(text: string): readonly Member[] {
  const members = text.split(",").map((part) => parsePeer(part.trim()));
  for (const [index, { id, address }] of members.entries()) {
    const earlier = members.slice(0, index);
    if (earlier.some((other) => other.id === id)) throw new SettingError(`lists ${id} twice`);
    const sharer = earlier.find((other) => other.address === address);
    if (sharer !== undefined) {
      throw new SettingError(`gives ${sharer.id} and ${id} the same address ${address}`);
    }
  }
  return members.sort((a, b) => (a.id < b.id ? -1 : 1));
}

function parsePeer(text: string): Member {
  const split = text.indexOf("=");
  const id = text.slice(0, Math.max(split, 0));
  const address = parseAddress(text.slice(split + 1));
  if (isNodeId(id) && address !== undefined) return memberAt(id, address.host, address.port);
  throw new SettingError(`must look like n1=host:port,n2=host:port, found "${text}"`);
}

function parseSeeds(text: string): readonly string[] {
  const addresses = text.split(",").map((part) => part.trim());
  const wrong = addresses.find((address) => parseAddress(address) === undefined);
  if (wrong === undefined) return addresses;
  throw new SettingError(`must look like host:port,host:port, found "${wrong}"`);
}

function parseAdvertised(text: string): string {
  if (parseAddress(text) !== undefined) return text;
  throw new SettingError(`must be host:port, found "${text}"`);
}

function parseLabels(text: string): Readonly<Record<string, string>> {
  const labels: Record<string, string> = {};
  // No labels, for a node that had some.
  if (text === "") return labels;
  for (const part of text.split(",")) {
    const [name = "", ...value] = part.trim().split("=");
    if (value.length === 0 || labels[name] !== undefined) {
      throw new SettingError(`must look like zone=x, each name once, found "${part}"`);
    }
    labels[name] = value.join("=");
  }
  const fault = faultOfLabels(labels);
  if (fault !== undefined) throw new SettingError(`is invalid: ${fault}`);
  return labels;
}

function parseGroups(text: string): number | "auto" {
  if (text.toLowerCase() === "auto") return "auto";
  const groups = wholeNumber(text);
  if (groups !== undefined && groups >= 1 && groups <= SHARDS_MAX) return groups;
  throw new SettingError(`must be auto or a number from 1 to the number of shards, found "${text}"`);
}

function parseShards(text: string): number {
  const shards = wholeNumber(text);
  if (shards !== undefined && isShardCount(shards)) return shards;
  throw new SettingError(`must be a power of two from 1 to ${SHARDS_MAX}, found "${text}"`);
}

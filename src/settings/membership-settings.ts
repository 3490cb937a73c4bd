/** The settings that say which node this is, and to which cluster it belongs. */
import { isKeyspaceName, isNodeId } from "../../protocol/ids.ts";
import { readTextFile } from "../env/text-file.ts";
import { parseAddress } from "../lib/address.ts";
import { faultOfLabels, LABELS_RANGE } from "./cluster-settings.ts";
import { type Member, memberAt } from "./config.ts";
import { MAY_DIFFER, NO_COST, numberFrom, pathOf, SettingError, setting, syntax } from "./setting.ts";

const NODE_ID = syntax("id", "1 to 64 letters, digits, dots, _ or -", (text) =>
  isNodeId(text) && /[A-Za-z0-9]/.test(text) ? text : undefined,
);
const PEERS_FORM = "n1=host:port,n2=host:port";
const SEEDS_FORM = "host:port,host:port";
const ONLY_WHEN_JOINING = "No. The setting has an effect only when a new node joins a cluster.";

export const MEMBERSHIP_SETTINGS = {
  id: setting({
    ...NODE_ID,
    help: "name of this node, which must be unique in its cluster",
    details:
      "A new node needs this setting. A node refuses to start in a data directory that belongs to another id.",
    cost: NO_COST,
    rollingRestart: "No. To get a node with another id, [replace the node](../operations.md#replace-a-node).",
    isRemembered: true,
  }),
  data: setting({
    ...pathOf("directory"),
    help: "directory in which this node stores its data",
    defaultText: "./data/<id>",
    cost: NO_COST,
    rollingRestart: "Yes. Stop the node, move the whole directory, and start the node with the new path.",
  }),
  peers: setting({
    placeholder: "list",
    range: `a list like ${PEERS_FORM}, without a repeated id or address`,
    parse: parsePeers,
    help: `create a cluster of the listed nodes, including this one: ${PEERS_FORM},...`,
    details:
      "Give all initial nodes the same list. The cluster starts when all listed nodes have connected, and the log names the missing nodes until then. " +
      "A host name need not resolve when the node starts, and its IP address may change.\n\n" +
      "At a later start, you can omit the list or repeat it. You can also list all current members, which tells the node their new addresses. " +
      "A node without `--peers` and without `--join` creates a cluster of one node.",
    cost: NO_COST,
    rollingRestart:
      "No. The list cannot add or remove members of an existing cluster. Use `--join` and `flotilla remove` for that.",
    isRemembered: true,
  }),
  join: setting({
    placeholder: "list",
    range: `a list like ${SEEDS_FORM}`,
    parse: parseSeeds,
    help: `join a running cluster through any of the listed nodes: ${SEEDS_FORM},...`,
    details:
      "If a host name has several IP addresses, the node tries all of them. You cannot combine `--join` with `--peers`. " +
      "At a later start, `--join` only tells the node where to find members that have moved to new addresses.",
    cost: "In a cluster with one Raft group, nodes beyond the number of replicas are spares until you run `flotilla split`. With `auto-split on`, a join can split groups permanently. Read [Add a node](../operations.md#add-a-node) first.",
    rollingRestart: "Yes. The new addresses must belong to the same cluster.",
    isRemembered: true,
  }),
  replaces: setting({
    ...NODE_ID,
    help: "id of the member whose replicas this new node takes over; needs --join",
    details:
      "The cluster counts the old node and the new node as one, so no Raft group splits. " +
      "Afterwards, run `flotilla replace <old id> <new id>` to [complete the replacement](../operations.md#replace-a-node).",
    cost: "The other nodes send the data of the old node to the new node.",
    rollingRestart: ONLY_WHEN_JOINING,
    isRemembered: true,
  }),
  joinTokenFile: setting({
    ...pathOf("file"),
    parse: readSecret,
    help: "file with the output of flotilla token create, which a node needs to join a cluster that has users",
    details: "A node that has joined no longer reads the file, so you may then delete the file.",
    cost: NO_COST,
    rollingRestart: ONLY_WHEN_JOINING,
  }),
  supersedeStart: setting({
    ...numberFrom(1, 1_000_000_000),
    help: "readmit a data directory that the cluster refuses as an outdated copy; this may lose writes, so read docs/operations.md#readmit-a-data-directory first",
    details: "Use the number from the error message with which the cluster refused the node.",
    cost: "Acknowledged writes can be lost. [Replacing the node](../operations.md#replace-a-node) is always safe.",
    rollingRestart:
      "No. Give the setting to the refused node for one start. It has no effect at later starts.",
  }),
  keepRedeliveryOff: setting({
    ...syntax("list", "names of keyspaces or numbers of databases, separated by commas", (text) => {
      const names: readonly string[] = text.split(",").map((name) => name.trim());
      return names.every(isKeyspaceName) ? names : undefined;
    }),
    help: "databases and keyspaces in which an upgrade must not turn redelivery on, such as 0,3,locks",
    details:
      "When the last node has been upgraded, the cluster turns redelivery on in every database and Raft keyspace that no node names here. " +
      "Give the setting to every node that you upgrade. Afterwards it has no effect, and `flotilla keyspace change` turns redelivery on or off.",
    cost: "Without redelivery, a blocking pop can lose its element in a failover.",
    rollingRestart: MAY_DIFFER,
  }),
  label: setting({
    placeholder: "name=value",
    range: LABELS_RANGE,
    parse: parseLabels,
    help: "failure domain, capacity or leader priority of this node, such as host=a, zone=x, weight=2 or leader-priority=1; repeat the flag, or separate labels with commas",
    details:
      "The cluster spreads the replicas of a shard over different values of `host` first, and then over different values of `zone`. " +
      "Without the label `host`, the host in the node's address is used. A node with `weight=2` gets twice the usual share of the data. " +
      "The nodes with the highest `leader-priority` [lead the Raft groups](../networks.md#choose-where-leaders-run); the default is 0. " +
      '`--label ""` removes the labels that the node remembers.',
    cost: "After a change, the cluster may move replicas between nodes.",
    rollingRestart: MAY_DIFFER,
    isRemembered: true,
    isRepeatable: true,
  }),
};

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
  throw new SettingError(`must look like ${PEERS_FORM}, found "${text}"`);
}

function parseSeeds(text: string): readonly string[] {
  const addresses = text.split(",").map((part) => part.trim());
  const wrong = addresses.find((address) => parseAddress(address) === undefined);
  if (wrong === undefined) return addresses;
  throw new SettingError(`must look like ${SEEDS_FORM}, found "${wrong}"`);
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

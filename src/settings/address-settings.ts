/** The settings that say where a node listens, and where clients and other nodes reach it. */
import { parseAddress } from "../lib/address.ts";
import { DEFAULT_HOST, DEFAULT_PORT } from "./config.ts";
import {
  MAY_DIFFER,
  NO_COST,
  numberFrom,
  SAME_ON_ALL_NODES,
  SettingError,
  setting,
  syntax,
} from "./setting.ts";

const PORT = numberFrom(1, 65_535, "port");
const HOST = syntax("host", "a host name or an address", (text) =>
  text !== "" && !/[\s[\]]/.test(text) ? text : undefined,
);
const ADDRESS = syntax("address", "host:port", (text) =>
  parseAddress(text) === undefined ? undefined : text,
);
const HOST_NAMES = "host names without scheme or port";
const EXTERNAL_FORM = "n1:7001=127.0.0.1:7001,n2:7001=127.0.0.1:7002";
const MOVES_THE_NODE =
  "Yes. If the address of the node changes, restart the node without `--peers`, and give your clients the new address.";
const EXPOSES_THE_NODE =
  "Other machines can reach this address. They need credentials, unless you pass [`--allow-anonymous`](#allow-anonymous).";

export const ADDRESS_SETTINGS = {
  port: setting({
    ...PORT,
    help: "port for Redis clients, Flotilla's own clients and other nodes",
    details: "If you pass `--peers`, the node uses the port of its own entry in that list.",
    default: DEFAULT_PORT,
    cost: NO_COST,
    rollingRestart: MOVES_THE_NODE,
    isRemembered: true,
  }),
  host: setting({
    ...HOST,
    help: "address on which this node listens; 0.0.0.0 means all addresses of the machine",
    defaultText: `the host of this node in --peers, or else ${DEFAULT_HOST}`,
    cost: EXPOSES_THE_NODE,
    rollingRestart: MOVES_THE_NODE,
    isRemembered: true,
  }),
  advertise: setting({
    ...ADDRESS,
    help: "host:port at which clients and other nodes reach this node",
    details:
      "A node that joins a cluster with `--host 0.0.0.0` needs this setting, because other machines cannot connect to 0.0.0.0. " +
      "A single node with `--host 0.0.0.0` names 127.0.0.1 to Sentinel and Cluster clients, unless you set this.",
    defaultText: "the entry of this node in --peers, or else --host and --port",
    cost: NO_COST,
    rollingRestart: MOVES_THE_NODE,
    isRemembered: true,
  }),
  externalPort: setting({
    ...PORT,
    help: "second port for clients that reach the nodes at other addresses, such as ports that Docker publishes",
    details:
      "The port serves the same protocols as `--port`, and needs `--external-addresses`. Forward the outside port to this port.",
    defaultText: "no second port",
    cost: "Protect this port like the main port.",
    rollingRestart: MAY_DIFFER,
  }),
  externalAddresses: setting({
    placeholder: "list",
    range: `a list like ${EXTERNAL_FORM}`,
    parse: parseExternalAddresses,
    help: `for each advertised address, the address to name to Redis clients of --external-port: ${EXTERNAL_FORM},...`,
    details:
      "The node uses the list in the replies of `SENTINEL` and `CLUSTER`, in Sentinel's events and in `MOVED` errors. The list must have the node's own address. Another address that is not listed stays unchanged.",
    cost: NO_COST,
    rollingRestart: SAME_ON_ALL_NODES,
    isRepeatable: true,
  }),
  httpPort: setting({
    ...PORT,
    help: "port for the web console, the HTTP API, metrics and health probes",
    details: "The port must differ from `--port`. The other HTTP settings need this setting.",
    defaultText: "no HTTP port",
    cost: "The HTTP API gives access to the data, so protect this port like the main port.",
    rollingRestart: MAY_DIFFER,
  }),
  httpBind: setting({
    ...HOST,
    help: "address on which the HTTP port listens",
    defaultText: "the same as --host",
    cost: EXPOSES_THE_NODE,
    rollingRestart: MAY_DIFFER,
  }),
  httpAdvertise: setting({
    ...ADDRESS,
    help: "host:port at which HTTP clients reach this node when another node redirects them",
    defaultText: "the host of --advertise, and --http-port",
    cost: NO_COST,
    rollingRestart: MAY_DIFFER,
  }),
  httpHosts: setting({
    placeholder: "list",
    range: `${HOST_NAMES}, separated by commas`,
    parse: parseHostNames,
    help: "further names that the Host header of an HTTP request may contain, such as the name of a load balancer: name,name,...",
    cost: NO_COST,
    rollingRestart: MAY_DIFFER,
    isRepeatable: true,
  }),
};

function parseHostNames(text: string): readonly string[] {
  const names = text.split(",").map((name) => name.trim());
  const invalid = names.find((name) => !/^[\w.-]+$/.test(name));
  if (invalid === undefined) return names;
  throw new SettingError(`must list ${HOST_NAMES}, found "${invalid}"`);
}

function parseExternalAddresses(text: string): ReadonlyMap<string, string> {
  const addresses = new Map<string, string>();
  for (const part of text.split(",")) {
    const pair = part.split("=").map((address) => address.trim());
    if (pair.length !== 2 || pair.some((address) => parseAddress(address) === undefined))
      throw new SettingError(`must look like ${EXTERNAL_FORM}, found "${part}"`);
    if (addresses.has(pair[0]!)) throw new SettingError(`lists ${pair[0]} twice`);
    addresses.set(pair[0]!, pair[1]!);
  }
  return addresses;
}

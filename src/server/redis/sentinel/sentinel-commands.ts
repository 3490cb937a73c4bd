/**
 * SENTINEL: lets clients without cluster support find a node that is up. Every master name stands for the
 * whole cluster.
 */

import type { TopologyNode } from "../../../../protocol/messages.ts";
import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import { parseAddress } from "../../../lib/address.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { CommandError } from "../../../redis/errors.ts";
import { refused } from "../../../redis/refusal.ts";
import type { CommandRow } from "../commands/server-command.ts";
import type { CommandContext, ServerContext } from "../context.ts";
import { refusesSentinel } from "./handshake.ts";
import { type SentinelView, seenBy } from "./sentinel-view.ts";

/** Replies to a question. `name`: the master name in the command, if it has one. */
type Answer = (writer: RespWriter, view: SentinelView, server: ServerContext, name: string) => void;
type Fields = Readonly<Record<string, string | number>>;

const NO_MASTER = "this node is starting, or reaches no leader; ask another node";
const NO_SENTINEL =
  "ERR this connection uses the node as a data server; send SENTINEL MASTERS on a new connection";
const AUTOMATIC = "the cluster monitors its own nodes and elects its leaders";
const REFUSED: Readonly<Record<string, string>> = {
  config: AUTOMATIC,
  debug: AUTOMATIC,
  failover: "every node accepts writes; use flotilla transfer-leader to move a leader",
  flushconfig: AUTOMATIC,
  "info-cache": "send INFO to each node",
  "is-master-down-by-addr": AUTOMATIC,
  monitor: "start the nodes with --sentinel-names to list another master name",
  "pending-scripts": AUTOMATIC,
  remove: AUTOMATIC,
  reset: AUTOMATIC,
  set: AUTOMATIC,
  "simulate-failure": AUTOMATIC,
};

export const SENTINEL_COMMAND: CommandRow = {
  name: "sentinel",
  arity: -2,
  flags: [],
  summary: "Commands with which Sentinel clients find a node.",
  differences: [
    "Every node answers these commands on its normal port, and every master name stands for the " +
      "whole cluster.",
    "The supported subcommands are not in the ACL category `@admin`, so the users of applications " +
      "may run them.",
    "`SENTINEL REPLICAS` lists the other nodes only for ioredis, node-redis and Lettuce, which can " +
      "be set to need a replica. For other clients, the list is empty.",
    "The node recognizes those libraries by `CLIENT SETINFO`. It recognizes older versions of ioredis " +
      "because they send `sentinel slaves` in lower case.",
    "`INFO replication` lists the other nodes as replicas only for Lettuce.",
    "`INFO` and `HELLO` report the mode `sentinel` on a connection that has sent `SENTINEL` commands and " +
      "no data commands.",
    "While Sentinel [spreads its clients](../failover.md#sentinel-in-larger-clusters), each subscriber " +
      "gets its own events. The event `+sdown` calls a failed node `master` for the clients of that node, " +
      "and `slave` for all other clients. The events `-sdown` and `+slave` are not published.",
  ],
  subcommands: [
    question("get-master-addr-by-name", 3, "Returns the host and port of the master.", masterAddress),
    question("master", 3, "Describes the master.", oneMaster),
    question("masters", 2, "Describes the master once for each name in --sentinel-names.", allMasters),
    question("replicas", 3, "Describes the other available nodes to clients that need replicas.", replicas),
    question("slaves", 3, "The same as SENTINEL REPLICAS.", replicas),
    question("sentinels", 3, "Describes the available nodes other than this one.", sentinels),
    question("ckquorum", 3, "Checks that this node can name a master.", checkQuorum),
    question("myid", 2, "Returns the id of this node.", (writer, _view, { cluster }) =>
      writer.text(cluster.hexId(cluster.self)),
    ),
    ...Object.entries(REFUSED).map(([name, reason]) => refusal(name, reason)),
  ],
};

/**
 * Unlike in Redis, these are not `admin` commands: they change nothing, and the users of applications need
 * them.
 */
function question(name: string, arity: 2 | 3, summary: string, answer: Answer): CommandRow {
  return {
    name,
    arity,
    flags: ["noscript", "loading", "stale"],
    categories: ["connection"],
    summary,
    ...(arity === 3 && { syntax: "master-name" }),
    run: (context, args, position) => {
      if (name === "masters" && refusesSentinel(context)) throw new CommandError(NO_SENTINEL);
      const masterName = arity === 3 ? fromUtf8(args[2]!) : "";
      const listsReplicas = needsReplicas(context, args);
      context.server.sentinel.ask(masterName, context.identity.client, (view) => {
        const shown = viewOfClient(view, context, listsReplicas);
        answer(context.begin(position), shown, context.server, masterName);
        context.end(position);
      });
    },
  };
}

function viewOfClient(view: SentinelView, context: CommandContext, listsReplicas: boolean): SentinelView {
  context.server.loopbackNotice.told(context.identity.client, context.externalAddresses);
  const seen = (node: TopologyNode): TopologyNode => seenBy(node, context.externalAddresses);
  return {
    ...view,
    master: view.master && seen(view.master),
    replicas: listsReplicas ? view.replicas.map(seen) : [],
    available: view.available.map(seen),
  };
}

/**
 * Every node reports the role `master`, and a client such as Predis fails if a listed replica does so.
 * Therefore only those clients get replicas that do not check their role, and cannot fall back on the master.
 * Older versions of ioredis send no library name, but spell the command in lower case.
 */
function needsReplicas({ libraryName }: CommandContext, args: Arguments): boolean {
  if (libraryName !== "") return /^(ioredis|node-redis|Lettuce)/.test(libraryName);
  return fromUtf8(args[0]!) === "sentinel" && fromUtf8(args[1]!) === "slaves";
}

function refusal(name: string, reason: string): CommandRow {
  return {
    name,
    arity: -2,
    flags: ["admin", "noscript", "loading", "stale"],
    ...refused(`SENTINEL ${name.toUpperCase()}`, reason),
  };
}

// Without a master, each reply has the form that makes clients try their next address.

function masterAddress(writer: RespWriter, { master }: SentinelView): void {
  if (master === undefined) {
    writer.nullArray();
    return;
  }
  const { host, port } = parseAddress(master.address)!;
  writer.arrayHeader(2);
  writer.text(host);
  writer.text(String(port));
}

function oneMaster(writer: RespWriter, view: SentinelView, server: ServerContext, name: string): void {
  if (view.master === undefined) writer.error(`CLUSTERDOWN ${NO_MASTER}`);
  else writeFields(writer, masterFields(view, server, name));
}

function allMasters(writer: RespWriter, view: SentinelView, server: ServerContext): void {
  const names = view.master === undefined ? [] : server.sentinel.names;
  writer.arrayHeader(names.length);
  for (const name of names) writeFields(writer, masterFields(view, server, name));
}

function replicas(writer: RespWriter, view: SentinelView, server: ServerContext): void {
  writer.arrayHeader(view.replicas.length);
  for (const node of view.replicas) {
    const { host, port } = parseAddress(view.master!.address)!;
    writeFields(writer, {
      ...nodeFields(node, server, "slave"),
      "role-reported": "slave",
      "master-link-down-time": 0,
      "master-link-status": "ok",
      "master-host": host,
      "master-port": port,
      "slave-priority": 100,
      "slave-repl-offset": 0,
      "replica-announced": 1,
    });
  }
}

function sentinels(writer: RespWriter, { available }: SentinelView, server: ServerContext): void {
  const nodes = available.filter(({ id }) => id !== server.cluster.self);
  writer.arrayHeader(nodes.length);
  for (const node of nodes)
    writeFields(writer, { ...nodeFields(node, server, "sentinel"), name: server.cluster.hexId(node.id) });
}

function checkQuorum(writer: RespWriter, { master, available }: SentinelView): void {
  if (master === undefined) writer.error(`NOQUORUM ${available.length} usable Sentinels. ${NO_MASTER}`);
  else
    writer.simple(
      `OK ${available.length} usable Sentinels. Quorum and failover authorization can be reached`,
    );
}

function masterFields(view: SentinelView, server: ServerContext, name: string): Fields {
  return {
    ...nodeFields(view.master!, server, "master"),
    name,
    "role-reported": "master",
    "config-epoch": view.epoch,
    "num-slaves": view.replicas.length,
    "num-other-sentinels": view.members.filter(({ id }) => id !== server.cluster.self).length,
    quorum: Math.floor(view.members.length / 2) + 1,
  };
}

function nodeFields({ id, address }: TopologyNode, { cluster }: ServerContext, flags: string): Fields {
  const { host, port } = parseAddress(address)!;
  return { name: address, ip: host, port, runid: cluster.hexId(id), flags };
}

/** Sentinel sends all values as strings. */
function writeFields(writer: RespWriter, fields: Fields): void {
  const entries = Object.entries(fields);
  writer.mapHeader(entries.length);
  for (const [name, value] of entries) {
    writer.text(name);
    writer.text(String(value));
  }
}

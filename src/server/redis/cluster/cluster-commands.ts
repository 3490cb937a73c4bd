/**
 * CLUSTER, for clients that route commands by themselves, and the commands about how a connection behaves in
 * a cluster.
 */

import { rangeOf } from "../../../../protocol/client/shard-rows.ts";
import type { NodeId } from "../../../../protocol/ids.ts";
import type { Topology } from "../../../../protocol/messages.ts";
import type { RespWriter } from "../../../../protocol/resp/resp.ts";
import { hasShard } from "../../../../protocol/shard-range.ts";
import { shardOfSlot, slotOf } from "../../../../protocol/slots.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import type { Arguments } from "../../../redis/arguments.ts";
import { LOADING, notSupported } from "../../../redis/errors.ts";
import { refusedWith } from "../../../redis/refusal.ts";
import { type CommandRow, type RunCommand, runOf } from "../commands/server-command.ts";
import type { CommandContext } from "../context.ts";
import { dataReplicasOf, type OwnStatus } from "../own-status.ts";
import { hidesCluster } from "../sentinel/handshake.ts";
import {
  type ClusterView,
  clientView,
  clusterInfoText,
  healthOf,
  nodeLine,
  rangesByHolders,
  slotRanges,
} from "./cluster-views.ts";
import { countKeysInSlot, getKeysInSlot } from "./slot-keys.ts";

/** Subcommands by which people assign slots in Redis Cluster. Flotilla places its shards by itself. */
const MANUAL_SUBCOMMANDS = [
  "addslots",
  "addslotsrange",
  "bumpepoch",
  "count-failure-reports",
  "delslots",
  "delslotsrange",
  "failover",
  "flushslots",
  "forget",
  "links",
  "meet",
  "myshardid",
  "replicate",
  "reset",
  "saveconfig",
  "set-config-epoch",
  "setslot",
];

export const CLUSTER_COMMANDS: readonly CommandRow[] = [
  {
    name: "cluster",
    arity: -2,
    flags: [],
    summary: "Describes the nodes, and which of them serve which slots and keys.",
    differences: [
      "A node refuses all subcommands, as a standalone Redis does, unless it runs with `--preset cluster` " +
        "or `--redirect moved`.",
      "With `--preset cluster`, one node appears as the master of all slots, and the other nodes appear as its " +
        "replicas. With `--redirect moved`, each leader appears as the master of its slots.",
      "Without `--redirect moved`, `CLUSTER` names the same master as Sentinel: a leader, or in a " +
        "[larger cluster](../failover.md#sentinel-in-larger-clusters) a node that depends on the client's " +
        "IP address. During an " +
        "election, the nodes name the first node that responds. A node that reaches no majority names itself.",
      "A node that `CLUSTER` lists as a replica still reports the role `master` in `ROLE`, `INFO` and " +
        "`HELLO`, because other clients may write to it.",
      "A node never replies `ASK`, and has no cluster bus port.",
      "The subcommands that change a Redis Cluster are refused. To add or remove nodes, see " +
        "[Operations](../operations.md). To diagnose a cluster, run `flotilla doctor`.",
    ],
    subcommands: unlessRefused([
      {
        name: "slots",
        arity: 2,
        flags: ["stale"],
        summary: "Returns ranges of slots, each with its leader and other replicas.",
        run: withTopology(writeSlots),
      },
      {
        name: "shards",
        arity: 2,
        flags: ["stale"],
        summary: "Returns the slots, grouped by the nodes that hold them.",
        run: withStatus(writeShards),
      },
      {
        name: "nodes",
        arity: 2,
        flags: ["stale"],
        summary: "Returns a line for each node.",
        run: withStatus(writeNodes),
      },
      {
        name: "info",
        arity: 2,
        flags: ["stale"],
        summary: "Returns the state of the cluster.",
        run: withTopology(writeInfo),
      },
      {
        name: "myid",
        arity: 2,
        flags: ["stale"],
        summary: "Returns the id of this node.",
        run: withTopology((writer, { server: { cluster } }) => writer.text(cluster.hexId(cluster.self))),
      },
      {
        name: "replicas",
        arity: 3,
        flags: ["stale"],
        summary: "Returns a line for each node that follows a shard of the given leader.",
        syntax: "node-id",
        run: withStatus(writeReplicas),
      },
      {
        name: "slaves",
        arity: 3,
        flags: ["stale"],
        summary: "The same as CLUSTER REPLICAS.",
        syntax: "node-id",
        run: withStatus(writeReplicas),
      },
      {
        name: "keyslot",
        arity: 3,
        flags: ["stale"],
        summary: "Returns the slot of a key.",
        syntax: "key:string",
        run: (context, args, position) => {
          context.begin(position).integer(slotOf(args[2]!));
          context.end(position);
        },
      },
      {
        name: "countkeysinslot",
        arity: 3,
        flags: ["stale"],
        isBarrier: true,
        summary: "Counts the keys of a slot. It reads all keys of the slot's shard.",
        syntax: "slot:integer",
        run: (context, args, position) =>
          context.translate(() => countKeysInSlot(args, context.server), args, position),
      },
      {
        name: "getkeysinslot",
        arity: 4,
        flags: ["stale"],
        isBarrier: true,
        summary: "Returns keys of a slot. It reads the keys of the slot's shard.",
        syntax: "slot:integer count:integer",
        run: (context, args, position) =>
          context.translate(() => getKeysInSlot(args, context.server), args, position),
      },
      ...MANUAL_SUBCOMMANDS.map(refusedSubcommand),
    ]),
  },
  {
    name: "readonly",
    arity: 1,
    flags: ["loading", "stale", "fast"],
    isBarrier: true,
    categories: ["connection"],
    summary: "This node's replica serves the reads of this connection from now on. It may lag behind.",
    differences: [
      "A read [waits briefly](../consistency.md#reads-from-followers) for writes that the replica has " +
        "received but not yet applied.",
    ],
    run: (context, _args, position) => setReadsStale(context, position, true),
  },
  {
    name: "readwrite",
    arity: 1,
    flags: ["loading", "stale", "fast"],
    isBarrier: true,
    categories: ["connection"],
    summary: "Ends READONLY.",
    run: (context, _args, position) => setReadsStale(context, position, false),
  },
  {
    name: "asking",
    arity: 1,
    flags: ["fast"],
    categories: ["connection"],
    summary: "Has no effect: a shard never has two owners, so no node replies with ASK.",
    hasNoEffect: true,
    run: (context, _args, position) => context.simple(position, "OK"),
  },
];

function unlessRefused(subcommands: readonly CommandRow[]): readonly CommandRow[] {
  return subcommands.map((row) => ({
    ...row,
    run: (context, args, position) =>
      context.server.info.isStandalone
        ? context.error(position, "ERR This instance has cluster support disabled")
        : runOf(row)!(context, args, position),
  }));
}

function refusedSubcommand(name: string): CommandRow {
  return {
    name,
    arity: -2,
    flags: ["stale"],
    ...refusedWith(notSupported(`CLUSTER ${name.toUpperCase()}`), "the cluster places its shards by itself"),
  };
}

function setReadsStale(context: CommandContext, position: number, readsStale: boolean): void {
  context.readsStale = readsStale;
  context.simple(position, "OK");
}

/** A command whose reply `write` makes of the topology. */
function withTopology(
  write: (writer: RespWriter, context: CommandContext, topology: Topology, args: Arguments) => void,
): RunCommand {
  return (context, args, position) => {
    const topology = context.server.cluster.topology();
    const writer = context.begin(position);
    if (topology === undefined) writer.error(LOADING);
    else write(writer, context, topology, args);
    context.end(position);
  };
}

/**
 * The same, for a reply that also needs this node's status: its replicas, and its connections to other nodes.
 */
function withStatus(
  write: (
    writer: RespWriter,
    context: CommandContext,
    topology: Topology,
    status: OwnStatus,
    args: Arguments,
  ) => void,
): RunCommand {
  return withTopology((writer, context, topology, args) =>
    write(writer, context, topology, context.server.ownStatus()!, args),
  );
}

function writeInfo(writer: RespWriter, context: CommandContext, topology: Topology): void {
  // A hidden cluster has no `cluster_state`. An error would keep the cluster client of ioredis from starting.
  if (hidesCluster(context)) writer.verbatim("cluster_enabled:0\r\n");
  else writer.verbatim(clusterInfoText(context.server.cluster.self, topology, viewFor(context, topology)));
}

/**
 * Writes `[first, last, leader, replica, ...]` for each range. Slots of a new cluster without a known replica
 * are left out.
 */
function writeSlots(writer: RespWriter, context: CommandContext, topology: Topology): void {
  const ranges = slotRanges(viewFor(context, topology)).filter(({ leader }) => leader !== null);
  writer.arrayHeader(ranges.length);
  for (const { first, last, leader, followers } of ranges) {
    writer.arrayHeader(3 + followers.length);
    writer.integer(first);
    writer.integer(last);
    for (const node of [leader!, ...followers]) writeEndpoint(writer, context, node);
  }
}

function writeEndpoint(writer: RespWriter, context: CommandContext, node: NodeId): void {
  const { cluster } = context.server;
  const endpoint = cluster.endpointOf(node, context.externalAddresses);
  writer.arrayHeader(4);
  writer.text(endpoint?.host ?? "");
  writer.integer(endpoint?.port ?? 0);
  writer.text(cluster.hexId(node));
  writer.mapHeader(0);
}

function writeShards(
  writer: RespWriter,
  context: CommandContext,
  topology: Topology,
  status: OwnStatus,
): void {
  const { cluster } = context.server;
  const view = viewFor(context, topology);
  const groups = rangesByHolders(view);
  const known = { cluster, peers: status.peers() };
  const replicas = dataReplicasOf(status);
  writer.arrayHeader(groups.length);
  for (const ranges of groups) {
    const { first, leader, followers } = ranges[0]!;
    const shard = shardOfSlot(first, view.shards.length);
    const replica = replicas.find((row) => hasShard(rangeOf(row), shard));
    const { copies } = view.shards[shard]!;
    writer.mapHeader(2);
    writer.text("slots");
    writer.arrayHeader(2 * ranges.length);
    for (const range of ranges) {
      writer.integer(range.first);
      writer.integer(range.last);
    }
    const nodes = leader === null ? followers : [leader, ...followers];
    writer.text("nodes");
    writer.arrayHeader(nodes.length);
    for (const node of nodes) {
      const endpoint = cluster.endpointOf(node, context.externalAddresses);
      writer.mapHeader(7);
      writeText(writer, "id", cluster.hexId(node));
      writer.text("port");
      writer.integer(endpoint?.port ?? 0);
      writeText(writer, "ip", endpoint?.host ?? "");
      writeText(writer, "endpoint", endpoint?.host ?? "");
      writeText(writer, "role", node === leader ? "master" : "replica");
      writer.text("replication-offset");
      writer.integer(replica?.commitIndex ?? 0);
      writeText(writer, "health", healthOf(known, node, replica, copies));
    }
  }
}

function writeText(writer: RespWriter, name: string, value: string): void {
  writer.text(name);
  writer.text(value);
}

function writeNodes(
  writer: RespWriter,
  context: CommandContext,
  topology: Topology,
  status: OwnStatus,
): void {
  const view = viewOf(context, topology, status);
  writer.verbatim(topology.nodes.map(({ id }) => `${nodeLine(view, id)}\n`).join(""));
}

function writeReplicas(
  writer: RespWriter,
  context: CommandContext,
  topology: Topology,
  status: OwnStatus,
  args: Arguments,
): void {
  const wanted = fromUtf8(args[2]!);
  const leader = topology.nodes.find(({ id }) => context.server.cluster.hexId(id) === wanted)?.id;
  if (leader === undefined) {
    writer.error(`ERR Unknown node ${wanted}`);
    return;
  }
  const view = viewOf(context, topology, status);
  const led = slotRanges(view.topology).filter((range) => range.leader === leader);
  const followers = [...new Set(led.flatMap((range) => range.followers))];
  writer.arrayHeader(followers.length);
  for (const node of followers) writer.text(nodeLine(view, node));
}

function viewFor(context: CommandContext, topology: Topology): Topology {
  const { server } = context;
  server.loopbackNotice.told(context.identity.client, context.externalAddresses);
  const { redirect, cluster, sentinel } = server;
  const spreadMaster = redirect === "forward" ? sentinel.spreadMasterOf(context.identity.client) : undefined;
  return clientView(topology, redirect, cluster.self, sentinel.health, spreadMaster);
}

function viewOf(context: CommandContext, topology: Topology, status: OwnStatus): ClusterView {
  const { server } = context;
  return {
    cluster: server.cluster,
    topology: viewFor(context, topology),
    peers: status.peers(),
    wallMs: server.clock.wallMs(),
    external: context.externalAddresses,
  };
}

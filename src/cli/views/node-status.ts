/** The reply to `info`. */
import pc from "picocolors";
import { onePerGroup, shardsHeading, shardsLabel } from "../../../protocol/client/shard-rows.ts";
import type { NodeStatus, ShardStatus } from "../../../protocol/messages.ts";
import { dayOf } from "../../health/certificates.ts";
import { checkDamage, scrubText } from "../../health/damage.ts";
import {
  ago,
  bytes,
  clockError,
  duration,
  fullLatency,
  inWords,
  NONE,
  percent,
  roleName,
  roundTrip,
} from "../../health/figures.ts";
import { counted } from "../../lib/counted.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import type { Look } from "../look.ts";
import type { Reply } from "../reply.ts";
import { plainTable } from "../table.ts";
import { eventLoopFacts } from "./event-loop.ts";
import { hasMany, rolesSummary } from "./many-shards.ts";
import { serviceText } from "./node-service.ts";
import { stateWord } from "./state-word.ts";

export function nodeStatusReply(status: NodeStatus): Reply {
  return {
    ok: true,
    text: (look) =>
      [
        facts(status),
        peersTable(status, look),
        hasMany(onePerGroup(status.shards)) ? rolesSummary(status) : replicasTable(status, look),
      ].join("\n\n"),
    json: () => status,
  };
}

function facts(status: NodeStatus): string {
  const { requests, storage, memory } = status;
  const lines: [string, string][] = [
    ["node", `${status.id} at ${status.address}, version ${status.version}`],
    ["cluster", `${status.clusterId}, feature level ${status.featureLevel}`],
    ["up for", duration(status.uptimeMs)],
    ["serves", serviceText(status)],
    [
      "requests",
      `${counted(requests.reads, "read")}, ${counted(requests.writes, "write")}, ${counted(requests.errors, "error")}, ` +
        `${requests.redirected} redirected`,
    ],
    [
      "load",
      `${counted(Math.round(requests.perSecond), "request")} a second on ${counted(requests.connections, "connection")}`,
    ],
    ...eventLoopFacts(status),
    ["reads", fullLatency(requests.readMs)],
    ["writes", fullLatency(requests.writeMs)],
    [
      "storage",
      `${counted(storage.tables, "table")} of ${bytes(storage.tableBytes)}, memtable ${bytes(storage.memtableBytes)}, ` +
        `log ${bytes(storage.logBytes)}, ${counted(storage.compactions, "compaction")}`,
    ],
    ["history", `${duration(storage.historyMs)} of changes, for watchers`],
    ["cache", storage.cacheHitRate === null ? NONE : `${percent(storage.cacheHitRate)} hits`],
    ["syncs", fullLatency(storage.syncMs)],
    [
      "disk",
      `${storage.slowDisk ? "slow: the node gives up its leaderships" : "fast enough"}; ` +
        `slow ${counted(storage.slowDiskSpells, "time")} since the start`,
    ],
    ...diskLoadFacts(status),
    ...damageFacts(status, Date.now()),
    ["memory", `${bytes(memory.residentBytes)} resident, ${bytes(memory.heapBytes)} heap`],
    ...clockFacts(status),
    ...tlsFacts(status),
    ...accessFacts(status),
    ["queues", queuesInWords(status)],
  ];
  return lines.map(([name, fact]) => `${name.padEnd(9)} ${fact}`).join("\n");
}

function diskLoadFacts({ storage: { diskLoad } }: NodeStatus): [string, string][] {
  const { blockedShare, heldShare, readMs, readsInFlight } = diskLoad;
  const mean = readMs === null ? "" : `, mean ${readMs.toFixed(2)} ms`;
  const shares = `reads blocked ${percent(blockedShare)} and writes were held back ${percent(heldShare)} of the last minute`;
  return [["disk load", `${counted(readsInFlight, "read")} in flight${mean}; ${shares}`]];
}

function damageFacts(status: NodeStatus, nowMs: number): [string, string][] {
  const damage = Array.from(checkDamage(status, nowMs), ({ cause }): [string, string] => [
    "damage",
    escapeControls(cause),
  ]);
  return [["scrub", scrubText(status.scrub, nowMs)], ...damage];
}

function clockFacts({ clock }: NodeStatus): [string, string][] {
  return [["clock", `${clockError(clock)}; jumped ${counted(clock.jumps, "time")} since the start`]];
}

function accessFacts({ access }: NodeStatus): [string, string][] {
  const { isExposed, isOpen, users } = access;
  const reach = isExposed ? "every client that reaches it" : "every client on this machine";
  return [["clients", isOpen ? `${reach} may do everything` : `must log in (${counted(users, "user")})`]];
}

function tlsFacts({ tls }: NodeStatus): [string, string][] {
  if (tls === undefined) return [];
  const use = tls.isRequired ? "required" : "offered, but not required";
  return [["tls", `${use}; the certificate expires on ${dayOf(tls.expiresAtMs)}`]];
}

/** The queues that are not empty. A full queue refuses requests. */
function queuesInWords({ queues }: NodeStatus): string {
  const used = queues.filter((queue) => queue.used > 0);
  if (used.length === 0) return "all empty";
  return used
    .map(({ name, unit, used, max }) => {
      const words = inWords(name);
      return unit === "bytes" ? `${words} ${bytes(used)} of ${bytes(max)}` : `${words} ${used} of ${max}`;
    })
    .join(", ");
}

function peersTable(status: NodeStatus, look: Look): string {
  if (status.peers.length === 0) return "no peers";
  const colors = pc.createColors(look.colors);
  const head = ["peer", "address", "state", "connected", "last heard", "round trip", "sent", "received"];
  const table = plainTable(head, look, { right: [5, 6, 7], optional: [7, 6, 5] });
  for (const peer of status.peers) {
    table.push([
      peer.id,
      peer.address,
      stateWord(peer.state, look),
      peer.connected ? colors.green("yes") : colors.red("no"),
      ago(peer.lastHeardMs),
      roundTrip(peer.roundTripMs),
      bytes(peer.sentBytes),
      bytes(peer.receivedBytes),
    ]);
  }
  return table.toString();
}

function replicasTable(status: NodeStatus, look: Look): string {
  const head = [
    shardsHeading(status.shards),
    "role",
    "leader",
    "term",
    "last",
    "commit",
    "applied",
    "replicas",
  ];
  const table = plainTable(head, look, { right: [0, 3, 4, 5, 6], optional: [4] });
  for (const shard of onePerGroup(status.shards)) {
    table.push([
      shardsLabel(shard),
      roleName(shard.role),
      shard.leader ?? "none",
      String(shard.term),
      String(shard.lastIndex),
      String(shard.commitIndex),
      String(shard.appliedIndex),
      shard.replicas.map(replica).join(", "),
    ]);
  }
  return table.toString();
}

const replica = ({ node, matchIndex, active }: ShardStatus["replicas"][number]): string =>
  `${node} ${matchIndex}${active ? "" : " (silent)"}`;

/** The reply to `status`. */

import pc from "picocolors";
import {
  isGrouped,
  onePerGroup,
  rangeOf,
  type ShardRow,
  shardsHeading,
  shardsLabel,
} from "../../../protocol/client/shard-rows.ts";
import type { ClusterStatus, NodeStatus } from "../../../protocol/messages.ts";
import { widthOf } from "../../../protocol/shard-range.ts";
import { expiryWarning } from "../../health/certificates.ts";
import { checkDamage, isDamaged, oldestScrubText } from "../../health/damage.ts";
import {
  ago,
  bytes,
  clockError,
  clusterName,
  duration,
  latency,
  NONE,
  percent,
} from "../../health/figures.ts";
import { checkImport } from "../../health/imports.ts";
import { isRestoring, RESTORING_CAUSE, RESTORING_REMEDY } from "../../health/restoring.ts";
import { snapshotSpaceWarning } from "../../health/snapshot-space.ts";
import {
  hasSystemLeader,
  isSystemGroupAtRisk,
  NO_SYSTEM_LEADER,
  SYSTEM_GROUP_AT_RISK,
} from "../../health/system-group.ts";
import { coordinatorText } from "../../health/transactions.ts";
import { upgradeText } from "../../health/upgrade.ts";
import { counted } from "../../lib/counted.ts";
import { escapeControls } from "../../lib/printable-text.ts";
import type { Look } from "../look.ts";
import type { Reply } from "../reply.ts";
import { plainTable } from "../table.ts";
import { eventLoopText } from "./event-loop.ts";
import { hasMany, shardsSummary } from "./many-shards.ts";
import { networkText } from "./network.ts";
import { requirementsText } from "./requirements.ts";
import { snapshotLines } from "./snapshots.ts";
import { memberWord } from "./state-word.ts";

/** Of more moves, only the first ones are listed. */
const MOVES_SHOWN_MAX = 8;

/** The reply to `status`: not ok if a shard has no leader. */
export function statusReply(status: ClusterStatus): Reply {
  return {
    ok: status.shards.every(({ leader }) => leader !== null) && status.shards.length > 0,
    text: (look) =>
      [
        [
          summary(status, look),
          ...(isRestoring(status) ? [`${RESTORING_CAUSE}. ${RESTORING_REMEDY}`] : []),
          ...Array.from(checkImport(status), ({ cause, remedy }) => `${cause}. ${remedy}`),
          ...redundancyText(status, look),
          ...(status.splitting?.explanation ?? []),
          ...coordinatorText(status),
          ...leaderlessText(status),
          ...[oldestScrubText(status.nodes, Date.now()) ?? []].flat(),
          ...requirementsText(status, look),
        ].join("\n"),
        [nodesTable(status, look), ...upgradeText(status)].join("\n"),
        loadTable(status, look),
        ...eventLoopText(status, look),
        ...networkText(status, look),
        ...movesText(status, look),
        ...snapshotsText(status),
        hasMany(onePerGroup(status.shards)) ? shardsSummary(status, look) : shardsTable(status, look),
      ].join("\n\n"),
    json: () => status,
  };
}

function summary(status: ClusterStatus, look: Look): string {
  const colors = pc.createColors(look.colors);
  // A removed node is not missing.
  const nodes = status.nodes.filter(({ standing }) => standing !== "removed");
  const alive = nodes.filter(({ state }) => state === "alive").length;
  const led = status.shards.filter(({ leader }) => leader !== null).length;
  const moving = status.moves.length;
  const full = status.nodes.filter((node) => node.status?.readOnly === true).length;
  const damaged = status.nodes.filter((node) => node.status !== null && isDamaged(node.status)).length;
  const pausing = nodes.filter(({ isPausing }) => isPausing).map(({ id }) => id);
  const building = nodes.filter((node) => (node.status?.search?.building ?? 0) > 0).map(({ id }) => id);
  const whole =
    alive === nodes.length && led === status.shards.length && status.available === 1 && full + damaged === 0;
  const paint = whole ? colors.green : status.available === 1 ? colors.yellow : colors.red;
  const name = `${clusterName(status.clusterId)} (feature level ${status.featureLevel}):`;
  const service = isRestoring(status)
    ? colors.red("closed for a restore")
    : paint(`${percent(status.available)} available`);
  const state =
    `${alive} of ${nodes.length} nodes alive, ` +
    `${led} of ${status.shards.length} shards led, ${service}` +
    (pausing.length === 0 ? "" : `, ${colors.yellow(`${pausing.join(", ")} busy with a long step`)}`) +
    (building.length === 0 ? "" : `, ${colors.yellow(`${building.join(", ")} building search indexes`)}`) +
    (moving === 0 ? "" : `, ${moving} moving`) +
    (full === 0 ? "" : `, ${colors.yellow(`${full} read-only (disk full)`)}`) +
    (damaged === 0 ? "" : `, ${colors.yellow(`${damaged} damaged`)}`);
  return name.length + 1 + Bun.stringWidth(state) > (look.columns ?? Number.POSITIVE_INFINITY)
    ? `${name}\n${state}`
    : `${name} ${state}`;
}

/** How many replicas are missing, and what may still fail. */
function redundancyText(status: ClusterStatus, look: Look): readonly string[] {
  const { nodes, redundancy, shards } = status;
  const { replicas, toleratedFailures, toleratedLosses } = redundancy;
  const missing = redundancy.missingInGroups ?? redundancy.missing;
  const colors = pc.createColors(look.colors);
  const all = replicas * onePerGroup(shards).length;
  const unled = shards.filter(({ leader }) => leader === null).length;
  // Without a leader, a replica counts if its node responds.
  const verb = unled > 0 ? "respond" : "work";
  const held =
    missing === 0
      ? all === 1
        ? `the only replica ${verb}s`
        : `all ${all} replicas ${verb}`
      : `${missing} of ${counted(all, "replica")} missing`;
  const text = `redundancy: ${held}; `;
  const down = nodes.filter(({ state }) => state === "dead" || state === "left").map(({ id }) => id);
  const silent = nodes.filter(({ status }) => status === null).map(({ id }) => id);
  if (silent.length > 0 && unled > 0) {
    const advice =
      down.length > 0
        ? `start ${down.join(", ")} again, or see recover --help if the disks are lost`
        : `no response from ${silent.join(", ")}`;
    return [colors.red(`${text}${advice}`)];
  }
  if (unled > 0) return [colors.red(`${text}no leader for ${counted(unled, "shard")} yet`)];
  if (down.length > 0 && !hasSystemLeader(status))
    return [colors.red(`${text}${NO_SYSTEM_LEADER}; see flotilla doctor`)];
  if (nodes.length === 1) return [colors.yellow("one node, no redundancy")];
  if (toleratedFailures > 0) {
    const may = `${text}${toleratedFailures} more ${toleratedFailures === 1 ? "node" : "nodes"} may fail`;
    return [missing === 0 ? may : colors.yellow(may)];
  }
  if (isSystemGroupAtRisk(status)) return [colors.yellow(`${text}${SYSTEM_GROUP_AT_RISK}`)];
  const loss = toleratedLosses > 0 ? "shards are not served" : "data may be lost";
  return [colors.yellow(`${text}if one more node fails, ${loss}`)];
}

/** What waits for replicas of leaderless keyspaces, and when all of them were last compared. */
function leaderlessText({ nodes }: ClusterStatus): readonly string[] {
  const known = nodes.flatMap(({ status }) => (status?.leaderless === undefined ? [] : [status.leaderless]));
  if (known.length === 0) return [];
  const hints = new Map<string, number>();
  for (const { node, records } of known.flatMap((each) => each.hints)) {
    hints.set(node, (hints.get(node) ?? 0) + records);
  }
  const waiting = [...hints]
    .map(([node, records]) => `${counted(records, "record waits", "records wait")} for ${node}`)
    .join(", ");
  const times = known.map(({ repairedAtMs }) => repairedAtMs);
  const oldest = times.includes(null) ? null : Math.min(...(times as number[]));
  const repaired =
    oldest === null ? "not all repaired yet" : `repaired ${ago(Math.max(0, Date.now() - oldest))}`;
  return [`leaderless keyspaces: ${waiting === "" ? "no hints wait" : waiting}, ${repaired}`];
}

function nodesTable(status: ClusterStatus, look: Look): string {
  const head = ["node", "address", "state", "seen", "up for", "replicas", "leads", "version"];
  const table = plainTable(head, look, { right: [5, 6], optional: [7, 4, 6, 5] });
  const groups = onePerGroup(status.shards);
  for (const node of status.nodes) {
    const own = node.status;
    const led = groups.filter(({ leader, shard }) => shard >= 0 && leader === node.id).length;
    table.push([
      node.id,
      node.address,
      memberWord(node.state, node.standing, look),
      ago(node.lastSeenMs),
      own === null ? NONE : duration(own.uptimeMs),
      replicasText(status, node),
      String(led),
      own?.version ?? node.load?.version ?? NONE,
    ]);
  }
  const replacements = status.nodes.flatMap(({ id, replaces }) =>
    replaces === undefined
      ? []
      : [`${id}: replaces ${replaces}; to complete that, run: flotilla replace ${replaces} ${id}`],
  );
  return [
    table.toString(),
    ...status.nodes.flatMap((node) => notesOn(status, node, look)),
    ...replacements,
  ].join("\n");
}

/** The number of groups that a node holds, and their share of the keys. */
function replicasText(
  { shards }: ClusterStatus,
  { id, load, status }: ClusterStatus["nodes"][number],
): string {
  const all = shards.filter(({ shard }) => shard >= 0).length;
  if (all === 0) return NONE;
  // A node that does not answer last reported its number of shards, but not that of its groups.
  if (status === null && !isGrouped(shards))
    return load === null ? NONE : `${load.shards} (${percent(load.shards / all)})`;
  const held: readonly ShardRow[] =
    status?.shards.filter(({ shard }) => shard >= 0) ??
    shards.filter(({ lag }) => lag.some(({ node }) => node === id));
  return `${onePerGroup(held).length} (${percent(held.length / all)})`;
}

/** What is wrong with a node, or why it does not answer; mostly nothing. */
function notesOn(
  cluster: ClusterStatus,
  node: ClusterStatus["nodes"][number],
  look: Look,
): readonly string[] {
  const trouble = troubleOf(node.status, snapshotSpaceWarning(cluster, node));
  if (trouble !== undefined) return [pc.createColors(look.colors).yellow(`${node.id}: ${trouble}`)];
  if (node.error !== null) return [`${node.id}: ${node.error.replace(`${node.id} is `, "")}`];
  const isEmpty = node.status?.shards.every(({ shard }) => shard < 0) === true;
  return node.standing === "draining" && isEmpty ? [`${node.id}: drained, holds no shards`] : [];
}

/** What is wrong with a node that answers. */
function troubleOf(status: NodeStatus | null, lackOfSpace: string | undefined): string | undefined {
  const damage = status === null ? [] : checkDamage(status, Date.now());
  const troubles = Array.from(damage, ({ cause }) => escapeControls(cause));
  if (status?.readOnly === true) troubles.push("read-only: disk full");
  else if (status?.storage.slowDisk === true) troubles.push("slow disk, gives up its leaderships");
  if (lackOfSpace !== undefined) troubles.push(lackOfSpace);
  if (status?.clock.isWrong === true) troubles.push(`its clock is ${clockError(status.clock)}`);
  if (status?.access.isOpen === true && status.access.isExposed)
    troubles.push("open to the network: clients need no password");
  const expiry = status?.tls === undefined ? undefined : expiryWarning(status.tls, Date.now());
  if (expiry !== undefined) troubles.push(expiry);
  return troubles.length === 0 ? undefined : troubles.join("; ");
}

/** Requests, latency and space of the nodes that answer. */
function loadTable(status: ClusterStatus, look: Look): string {
  const head = ["node", "req/s", "read p50/p99", "write p50/p99", "cache", "data", "log", "memory"];
  const table = plainTable(head, look, { right: [1, 2, 3, 4, 5, 6, 7], optional: [4, 6, 7, 5] });
  for (const { id, status: own } of status.nodes) {
    if (own === null) continue;
    const { requests, storage, memory } = own;
    table.push([
      id,
      String(Math.round(requests.perSecond)),
      latency(requests.readMs),
      latency(requests.writeMs),
      storage.cacheHitRate === null ? NONE : percent(storage.cacheHitRate),
      bytes(storage.tableBytes + storage.memtableBytes),
      bytes(storage.logBytes),
      bytes(memory.residentBytes),
    ]);
  }
  return table.toString();
}

/** The shards that are moving, and a summary of all moves; nothing if there are none. */
function movesText(status: ClusterStatus, look: Look): readonly string[] {
  const { moves, outlook } = status;
  const { underWay, toCome, bytes: size, seconds } = outlook;
  const table = moves.length === 0 ? [] : [movesTable(onePerGroup(moves), look)];
  if (underWay + toCome === 0) return table;
  const count = `${isGrouped(status.shards) ? "moves of shards" : "moves"}: ${underWay} in flight, ${toCome} planned`;
  const obstacles = obstaclesTo(status);
  const rest = obstacles === "" ? `about ${bytes(size)} in ${duration(seconds * 1000)}` : obstacles;
  return [[...table, `${count}; ${rest}`].join("\n")];
}

function snapshotsText(status: ClusterStatus): readonly string[] {
  const lines = snapshotLines(status);
  return lines.length === 0 ? [] : [lines.slice(0, MOVES_SHOWN_MAX).join("\n")];
}

/** Which moves can't go on, and why; empty: none is known. */
function obstaclesTo({ nodes, moves }: ClusterStatus): string {
  const obstacles = nodes.flatMap(({ id, status }) => {
    const waiting = moves.filter(({ joining }) => joining.includes(id)).length;
    const problem = status === null ? "which does not respond" : status.readOnly ? "whose disk is full" : "";
    if (waiting === 0 || problem === "") return [];
    return [`${waiting} ${waiting === 1 ? "waits" : "wait"} for ${id}, ${problem}`];
  });
  return obstacles.join("; ");
}

function movesTable(moves: ClusterStatus["moves"], look: Look): string {
  const table = plainTable([`moving ${shardsHeading(moves)}`, "to", "from", "entries behind", "size"], look, {
    right: [0, 3, 4],
  });
  for (const move of moves.slice(0, MOVES_SHOWN_MAX)) {
    const { joining, leaving, entriesBehind, bytes: size } = move;
    table.push([
      shardsLabel(move),
      joining.join(", "),
      leaving.join(", "),
      entriesBehind === null ? NONE : String(entriesBehind),
      size === null ? NONE : bytes(size * widthOf(rangeOf(move))),
    ]);
  }
  return table.toString();
}

function shardsTable(status: ClusterStatus, look: Look): string {
  const colors = pc.createColors(look.colors);
  const table = plainTable(
    [shardsHeading(status.shards), "leader", "term", "commit", "applied", "lag"],
    look,
    {
      right: [0, 2, 3, 4],
    },
  );
  for (const shard of onePerGroup(status.shards)) {
    table.push([
      shardsLabel(shard),
      shard.leader ?? colors.red("none"),
      String(shard.term),
      String(shard.commitIndex),
      String(shard.appliedIndex),
      shard.lag
        .map(
          ({ node, entries }) =>
            `${node} ${entries ?? "?"}${shard.copies.includes(node) ? " (learner)" : ""}`,
        )
        .join(", "),
    ]);
  }
  return table.toString();
}

/**
 * The checks of `flotilla doctor`. Each one reads the cluster's status.
 */

import { onePerGroup } from "../../protocol/client/shard-rows.ts";
import type { ClusterStatus, NodeStatus } from "../../protocol/messages.ts";
import { counted } from "../lib/counted.ts";
import { expiryWarning } from "./certificates.ts";
import { checkDamage, checkDisputes, checkScrubs, isDamaged } from "./damage.ts";
import { checkDiskLimits } from "./disk-limits.ts";
import { checkDistantLeaders } from "./distant-leaders.ts";
import { checkFailingSteps } from "./failing-steps.ts";
import { ago, bytes, clockError, percent } from "./figures.ts";
import { type Finding, finding } from "./finding.ts";
import { costOfSplit, failuresSurvivedBy, lowerReplicaCount, saferReplicaCount } from "./growth.ts";
import { checkImport } from "./imports.ts";
import { checkKeyspaces } from "./keyspace-sizes.ts";
import { checkRedelivery } from "./redelivery.ts";
import { checkRemovals } from "./removals.ts";
import { checkReplacements, withoutReplaced } from "./replacements.ts";
import { isRestoring, RESTORING_CAUSE, RESTORING_REMEDY } from "./restoring.ts";
import { checkSaturation } from "./saturation.ts";
import { checkScaling } from "./scaling.ts";
import { checkIndexes } from "./search-indexes.ts";
import { checkSettings } from "./settings.ts";
import { snapshotSpaceWarning } from "./snapshot-space.ts";
import {
  hasSystemLeader,
  isSystemGroupAtRisk,
  NO_SYSTEM_LEADER,
  SYSTEM_GROUP_AT_RISK,
} from "./system-group.ts";
import { checkTransactions } from "./transactions.ts";
import { checkProofs } from "./unproven-nodes.ts";
import { upgradeText } from "./upgrade.ts";

type Check = (status: ClusterStatus, nowMs: number) => Iterable<Finding>;

export const CHECKS: Readonly<Record<string, Check>> = {
  nodes: (status) => [...checkNodes(status), ...checkReplacements(status), ...checkRemovals(status)],
  redundancy: (status) => [...checkRedundancy(status), ...checkSpares(status)],
  groups: (status) => [...checkGroups(status), ...checkTransactions(status), ...checkDistantLeaders(status)],
  scaling: (status, nowMs) => [...onEachNode(checkSaturation)(status, nowMs), ...checkScaling(status)],
  disks: (status, nowMs) => [
    ...onEachNode(checkDamage)(status, nowMs),
    ...checkDisputes(status),
    ...checkDisks(status),
    ...checkScrubs(status, nowMs),
  ],
  keyspaces: (status, nowMs) => [
    ...checkKeyspaces(status),
    ...onEachNode(checkRedelivery)(status, nowMs),
    ...onEachNode(checkFailingSteps)(status, nowMs),
    ...onEachNode(checkIndexes)(status, nowMs),
  ],
  clocks: onEachNode(checkClock),
  versions: checkVersions,
  settings: checkSettings,
  certificates: onEachNode(checkCertificate),
  access: (status, nowMs) => [...onEachNode(checkAccess)(status, nowMs), ...checkProofs(status)],
  backups: checkBackups,
};

/** The same threshold as in the alert FlotillaDiskSpaceLow. */
const FREE_SPACE_MIN = 0.1;
const CERTIFICATE_CRITICAL_MS = 7 * 86_400_000;
/** The same threshold as in the alert FlotillaBackupOverdue. */
const BACKUP_AGE_MS_MAX = 26 * 3_600_000;
const JOIN = "flotilla node --id <new id> --join <address>";
const AWAIT_PAUSE = "Check again in a minute. The node's log names each long step.";
const MAKE_SPACE = "Free space or enlarge the volume. Never delete files in the data directory.";

function onEachNode(check: (status: NodeStatus, nowMs: number) => Iterable<Finding>): Check {
  return ({ nodes }, nowMs) =>
    nodes.flatMap(({ status }) => (status === null ? [] : [...check(status, nowMs)]));
}

function* checkNodes({ available, nodes }: ClusterStatus): Iterable<Finding> {
  const responding = new Set(
    nodes.filter(({ status, standing }) => status !== null && standing !== "removed").map(({ id }) => id),
  );
  for (const { address, id, isPausing, lastSeenMs, standing, state, status } of nodes) {
    if (standing === "removed") continue;
    if (isPausing) {
      yield finding(
        "warning",
        id,
        "is busy with a long step or a large write, and was not checked",
        AWAIT_PAUSE,
      );
      continue;
    }
    if (status === null) {
      // A replacement needs a majority, and `checkReplacements` reports one that has begun.
      const replace =
        available < 1 || nodes.some(({ replaces }) => replaces === id)
          ? ""
          : ` If its disk is lost, join a new node with --replaces ${id}, and run: flotilla replace ${id} <new node>`;
      const seen = lastSeenMs === null ? "" : `, last seen ${ago(lastSeenMs)}`;
      yield finding(
        "warning",
        id,
        `${state === "left" ? "was stopped" : "does not respond"} (${address}${seen}), and was not checked`,
        `Start ${id}, or check its log and network.${replace}`,
      );
      continue;
    }
    const cut = status.peers.filter((peer) => !peer.connected && responding.has(peer.id));
    if (cut.length > 0) {
      yield finding(
        "warning",
        id,
        `cannot connect to ${cut.map((peer) => `${peer.id} (${peer.address})`).join(", ")}`,
        `Check firewalls, name resolution and the log of ${id}.`,
      );
    }
    if (!status.readiness.isReady && !status.readOnly && !status.isRestoring) {
      yield finding(
        "warning",
        id,
        `not ready: ${status.readiness.reason}`,
        "Stop no other node until this one is ready.",
      );
    }
  }
}

function* checkRedundancy(cluster: ClusterStatus): Iterable<Finding> {
  const { clusterId, nodes, redundancy, removedNodes, shards } = cluster;
  if (clusterId === "" || shards.length === 0) {
    yield finding(
      "critical",
      null,
      "the cluster has not bootstrapped yet",
      "Start all nodes of --peers, each with the same list.",
    );
    return;
  }
  const members = nodes.filter(({ standing }) => standing !== "removed");
  const down = members
    .filter(({ status }) => status === null)
    .map(({ id }) => id)
    .join(", ");
  const restoreMajority =
    down === ""
      ? "Check the network between the nodes, and their disks."
      : `Start ${down}. Only if the disks are lost for good, see: flotilla recover --dry-run`;
  const unavailable = shards.filter(({ leader }) => leader === null).length;
  const isOnlyPausing = down !== "" && members.every(({ status, isPausing }) => status !== null || isPausing);
  if (isOnlyPausing) {
    if (unavailable > 0)
      yield finding(
        "warning",
        null,
        `the requests for ${unavailable} of ${counted(shards.length, "shard")} wait for ${down}`,
        AWAIT_PAUSE,
      );
  } else if (unavailable > 0) {
    yield finding(
      "critical",
      null,
      `no leader for ${unavailable} of ${counted(shards.length, "shard")}: writes and linearizable reads fail`,
      restoreMajority,
    );
  } else if (!hasSystemLeader(cluster)) {
    yield finding("critical", null, NO_SYSTEM_LEADER, restoreMajority);
  } else if (members.length === 1) {
    const remedy = `To survive a failure, add two nodes with: ${JOIN}`;
    // One node is a valid setup, but not as the remainder of a replicated cluster.
    if (removedNodes === undefined || redundancy.replicas === 1)
      yield finding("note", null, "a single node has no redundancy", remedy);
    else
      yield finding(
        "warning",
        null,
        "only one node is left, so its disk has the only copy of the data",
        remedy,
      );
  } else if (redundancy.missing > 0) {
    const { replicas, toleratedFailures } = redundancy;
    const missing = redundancy.missingInGroups ?? redundancy.missing;
    const margin =
      toleratedFailures === 0
        ? "one more failure makes shards unavailable"
        : `${counted(toleratedFailures, "more node")} may fail`;
    const draining = members.filter(({ standing }) => standing === "draining");
    const staying = withoutReplaced(members.filter(({ standing }) => standing === "member")).length;
    const lacking = replicas - staying;
    const lower = lowerReplicaCount(staying, replicas);
    const damaged = members.filter(({ status }) => status !== null && isDamaged(status)).map(({ id }) => id);
    let remedy = "Fix any full disk, then wait for the replicas to catch up: flotilla status --watch";
    if (down !== "") remedy = `Start or replace ${down}, and stop no other node until then.`;
    else if (damaged.length > 0)
      remedy = `A damaged node is no copy: see the findings on ${damaged.join(", ")} under disks.`;
    else if (lacking > 0 && draining.length > 0)
      remedy = `Add ${counted(lacking, "node")}, or end the drain with: flotilla drain ${draining[0]!.id} --undo`;
    else if (lower !== undefined)
      remedy = `To stay at ${staying} nodes, run: flotilla replicas ${lower}. Otherwise, add ${counted(lacking, "node")} with: ${JOIN}`;
    else if (lacking > 0) remedy = `Add ${counted(lacking, "node")} with: ${JOIN}`;
    yield finding(
      "warning",
      null,
      `${missing} of ${replicas * onePerGroup(shards).length} replicas missing or behind; ${margin}`,
      remedy,
    );
  } else if (redundancy.replicas < 3) {
    yield finding(
      "note",
      null,
      `with ${counted(redundancy.replicas, "replica")}, one failure makes shards unavailable`,
      `To survive a failure, ${members.length < 3 ? "add a node and " : ""}run: flotilla replicas 3`,
    );
  } else if (isSystemGroupAtRisk(cluster) && down !== "") {
    yield finding("warning", null, SYSTEM_GROUP_AT_RISK, `Start, replace or remove ${down}.`);
  } else if (redundancy.toleratedFailures === 0) {
    yield finding(
      "warning",
      null,
      "one more failure leaves a Raft group without a majority",
      "Start the nodes that are down, and let moves finish: flotilla status --watch",
    );
  }
}

/**
 * With fewer than three replicas, `checkRedundancy` gives this advice. A node that has just joined is no
 * spare while moves are planned.
 */
function* checkSpares({ nodes, outlook, redundancy, shards }: ClusterStatus): Iterable<Finding> {
  if (redundancy.replicas < 3 || redundancy.missing > 0 || outlook.underWay + outlook.toCome > 0) return;
  const running = withoutReplaced(
    nodes.filter(({ standing, status }) => standing === "member" && status !== null),
  );
  const spares = running
    .map(({ id }) => id)
    .filter(
      (id) => !shards.some(({ copies, lag }) => !copies.includes(id) && lag.some(({ node }) => node === id)),
    );
  const safer = saferReplicaCount(running.length, redundancy.replicas);
  if (spares.length === 0 || safer === undefined) return;
  yield finding(
    "note",
    null,
    `${spares.join(", ")} ${spares.length === 1 ? "holds" : "hold"} no voting replica, and ${redundancy.replicas} replicas survive only one failure`,
    `To survive ${failuresSurvivedBy(safer)} failures, run: flotilla replicas ${safer}`,
  );
}

function* checkGroups(status: ClusterStatus): Iterable<Finding> {
  if (isRestoring(status)) yield finding("critical", null, RESTORING_CAUSE, RESTORING_REMEDY);
  yield* checkImport(status);
  const { reason, groups } = status.splitting ?? {};
  if (reason !== "turnedOff" || groups !== 1) return;
  yield finding(
    "note",
    null,
    "some nodes are spares and hold no data, because the cluster has one Raft group",
    `To use all nodes, run: flotilla split. ${costOfSplit()}`,
  );
}

function* checkDisks(cluster: ClusterStatus): Iterable<Finding> {
  for (const node of cluster.nodes) {
    if (node.status !== null) yield* checkDisk(node.status);
    const cause = snapshotSpaceWarning(cluster, node);
    if (cause !== undefined) yield finding("warning", node.id, cause, MAKE_SPACE);
  }
}

function* checkDisk(status: NodeStatus): Iterable<Finding> {
  const { id, readOnly, storage } = status;
  const { disk } = storage;
  if (readOnly) {
    yield finding(
      "critical",
      id,
      "refuses writes: out of disk space or file descriptors; its log says which",
      MAKE_SPACE,
    );
  } else if (disk === undefined) {
    yield finding("note", id, "does not report its free space", "Check it on the node's machine.");
  } else if (disk.freeBytes < FREE_SPACE_MIN * disk.totalBytes) {
    yield finding(
      "warning",
      id,
      `only ${bytes(disk.freeBytes)} free (${percent(disk.freeBytes / disk.totalBytes)})`,
      MAKE_SPACE,
    );
  }
  if (storage.slowDisk) {
    yield finding(
      "warning",
      id,
      "the disk is too slow for the node to lead",
      "Look for other users of the disk, I/O limits and hardware errors.",
    );
  }
  yield* checkDiskLimits(status);
}

function* checkClock(status: NodeStatus): Iterable<Finding> {
  const { clock, id } = status;
  if (clock.isWrong)
    yield finding("warning", id, `its clock is ${clockError(clock)}`, "Synchronize the clock with NTP.");
}

function checkVersions(status: ClusterStatus): Iterable<Finding> {
  return upgradeText(status).map((cause) =>
    finding(
      "warning",
      null,
      cause,
      "Start the remaining nodes with the new version. Restart only one running node at a time.",
    ),
  );
}

function* checkBackups({ backupMs }: ClusterStatus, nowMs: number): Iterable<Finding> {
  const cause =
    backupMs === undefined ? "no backup was taken" : `the last backup is from ${ago(nowMs - backupMs)}`;
  if (backupMs === undefined) yield finding("note", null, cause, "Run: flotilla backup <target>");
  else if (nowMs - backupMs > BACKUP_AGE_MS_MAX)
    yield finding("warning", null, cause, "Check the job that runs flotilla backup, or run it now.");
  else yield finding("note", null, cause, "To check its files, run: flotilla backup <target> --verify");
}

function* checkCertificate({ id, tls }: NodeStatus, nowMs: number): Iterable<Finding> {
  const cause = tls && expiryWarning(tls, nowMs);
  if (tls === undefined || cause === undefined) return;
  const leftMs = Math.min(tls.expiresAtMs, tls.authorityExpiresAtMs ?? tls.expiresAtMs) - nowMs;
  yield finding(
    leftMs < CERTIFICATE_CRITICAL_MS ? "critical" : "warning",
    id,
    cause,
    "Renew the certificate and replace its files; see: flotilla certs --help",
  );
}

function* checkAccess(status: NodeStatus): Iterable<Finding> {
  const { access, id, tls } = status;
  // An open node counts the user `default` too.
  if (access.isOpen && access.users > 1) {
    const clients = access.isExposed ? "open to the network: clients" : "clients on this machine";
    yield finding(
      "warning",
      id,
      `${clients} have full access without a password, although the cluster has users`,
      "Restart the node with --require-auth, or restrict the user default: flotilla user set default off",
    );
  } else if (access.isExposed && access.isOpen) {
    yield finding(
      "warning",
      id,
      "open to the network: clients have full access without a password",
      "Create an administrator (flotilla user --help), then restart the node without --allow-anonymous.",
    );
  } else if (access.users === 0 && access.requires.includes("auth")) {
    yield finding(
      "warning",
      id,
      "requires a login but has no users",
      "On a node's machine, run: flotilla --password-file <data directory>/initial-password user set admin --new-password allkeys allchannels +@all",
    );
  } else if (access.isExposed && tls?.isRequired !== true) {
    yield finding(
      "note",
      id,
      "accepts unencrypted connections from the network",
      "Unless the network is trusted, give the node a certificate, and start it without --allow-plain.",
    );
  }
}

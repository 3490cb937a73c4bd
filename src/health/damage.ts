/** Damage on the disks, rebuilds and scrubs in words, for `doctor`, `status`, `verify` and the console. */
import type { DamageFinding, RebuildStatus } from "../../protocol/client/damage-status.ts";
import type { RunningScrub, ScrubStatus } from "../../protocol/client/scrub-status.ts";
import type { ClusterStatus, NodeStatus } from "../../protocol/messages.ts";
import { counted } from "../lib/counted.ts";
import { ago, bytes } from "./figures.ts";
import { type Finding, finding } from "./finding.ts";

const MANUAL = "See docs/damage.md.";
const NAMED_SHARDS_MAX = 8;

/** Whether the node's replicas are no complete copy of their data. They still vote. */
export function isDamaged({ damage }: NodeStatus): boolean {
  return (
    damage?.rebuild?.isRunning === true || damage?.findings.some(({ store }) => store === "engine") === true
  );
}

/** The damage of a node's files, the files that its rebuilds have kept, and a past disk error. */
export function* checkDamage(status: NodeStatus, nowMs: number): Iterable<Finding> {
  yield* checkFiles(status);
  for (const folder of status.damage?.lostFolders ?? []) {
    const cause = `its folder ${folder} has damaged files that may hold the last copy of some data`;
    const remedy =
      "Check your data, and then delete the folder. See docs/damage.md#files-that-a-rebuild-keeps.";
    yield finding("warning", status.id, cause, remedy);
  }
  const failure = status.damage?.failure;
  if (failure === undefined) return;
  yield finding(
    "warning",
    status.id,
    `a disk error ended its process ${ago(nowMs - failure.timeMs)}: ${failure.message}`,
    `Check the disk and the kernel's log. Then replace the node, or run: flotilla clear-failure ${status.id}`,
  );
}

export function* checkFiles({ id, damage }: NodeStatus): Iterable<Finding> {
  if (damage === undefined) return;
  const { findings, rebuild } = damage;
  const tables = findings.filter(({ store, differingShards }) => store !== "raft-log" && !differingShards);
  const differing = findings.flatMap(({ differingShards = [] }) => differingShards);
  const severity = rebuild?.needsOperator === true ? "critical" : "warning";
  if (rebuild?.isRunning === true) {
    const left = rebuild.groupsLeft > 0 ? `, ${counted(rebuild.groupsLeft, "group")} left` : "";
    yield finding(severity, id, `rebuilds its data from the other nodes${left}`, remedyOf(id, rebuild));
  } else if (tables.length > 0)
    yield finding(severity, id, `has damaged data: ${summaryOf(tables)}`, remedyOf(id, rebuild));
  if (differing.length > 0 && !tables.some(({ store }) => store === "engine")) {
    yield finding(
      "critical",
      id,
      `its data differs from the majority of the replicas in ${shardsText(differing)}`,
      `The majority can be wrong, so read docs/damage.md first. To replace the data of ${id}, run: flotilla rebuild ${id}`,
    );
  }
  const segments = findings.filter(({ store }) => store === "raft-log");
  if (segments.length > 0) {
    yield finding(
      "critical",
      id,
      `has a damaged Raft log: ${summaryOf(segments)}`,
      `Do not restart ${id}: it cannot start until new writes have replaced that file. ${MANUAL}`,
    );
  }
}

/** The shards whose replicas differed in the last scrub of a node, without a majority for any of them. */
export function* checkDisputes({ nodes }: ClusterStatus): Iterable<Finding> {
  const shards = new Set(nodes.flatMap(({ status }) => status?.scrub.last?.disputedShards ?? []));
  if (shards.size === 0) return;
  const cause = `the replicas of ${shardsText([...shards])} differ, and no majority agrees`;
  yield finding(
    "critical",
    null,
    cause,
    "Start all nodes, and see docs/damage.md. Then run: flotilla verify",
  );
}

function shardsText(shards: readonly number[]): string {
  const named = shards.toSorted((a, b) => a - b).slice(0, NAMED_SHARDS_MAX);
  const rest = shards.length > named.length ? ` and ${shards.length - named.length} more` : "";
  return `${shards.length === 1 ? "shard" : "shards"} ${named.join(", ")}${rest}`;
}

function remedyOf(node: string, rebuild: RebuildStatus | undefined): string {
  if (rebuild === undefined) return MANUAL;
  if (rebuild.obstacle !== undefined) return `The rebuild waits: ${rebuild.obstacle}`;
  return `${node} repairs itself. Stop no other node until then, and check its disk.`;
}

function summaryOf(findings: readonly DamageFinding[]): string {
  const { store, file, what } = findings[0]!;
  const others = findings.length > 1 ? ` (and ${counted(findings.length - 1, "more finding")})` : "";
  return `${file === "" ? store : `${store}/${file}`}: ${what}${others}`;
}

/** Notes the age of the scrubs, and the damage that they found and that is gone now. */
export function* checkScrubs({ nodes }: ClusterStatus, nowMs: number): Iterable<Finding> {
  const oldest = oldestScrubText(nodes, nowMs);
  if (oldest !== undefined)
    yield finding("note", null, oldest, "To check all files now, run: flotilla verify");
  for (const { id, status } of nodes) {
    const { damagedFiles = 0, uncheckedFiles = 0 } = status?.scrub.last ?? {};
    if (uncheckedFiles > 0) {
      const cause = `its last scrub could not read ${counted(uncheckedFiles, "file")}`;
      yield finding("warning", id, cause, `Fix the error in the log of ${id}, and run: flotilla verify`);
    }
    if (damagedFiles > 0 && status?.damage === undefined) {
      const cause = `its last scrub found ${counted(damagedFiles, "damaged file")}, which the node has replaced`;
      yield finding("note", id, cause, "If that happens again, replace the disk.");
    }
  }
}

/** When every node that responds was last checked. `undefined` until one of them has completed a pass. */
export function oldestScrubText(nodes: ClusterStatus["nodes"], nowMs: number): string | undefined {
  const responding = nodes.filter(({ status }) => status !== null);
  const times = responding.flatMap(({ status }) => status!.scrub.last?.endedMs ?? []);
  if (times.length === 0) return undefined;
  const never = responding.filter(({ status }) => status!.scrub.last === undefined).map(({ id }) => id);
  const text = `the oldest scrub of a node ended ${ago(nowMs - Math.min(...times))}`;
  return never.length === 0 ? text : `${text}; never scrubbed: ${never.join(", ")}`;
}

export function scrubText({ intervalMs, last, running }: ScrubStatus, nowMs: number): string {
  const past = last === undefined ? "none completed yet" : `the last one ended ${ago(nowMs - last.endedMs)}`;
  if (running !== undefined) return `${past}; running, ${progressText(running)}`;
  return intervalMs === 0 ? `${past}; runs only on request` : past;
}

export function progressText({ checkedBytes, totalBytes, shardsLeft }: RunningScrub): string {
  if (shardsLeft !== undefined) return `${counted(shardsLeft, "shard")} left to compare`;
  return `${bytes(checkedBytes)} of ${bytes(totalBytes)} checked`;
}

/**
 * This folder verifies and repairs the data directory of a stopped node. `storage/tools` salvages the files
 * of each engine, and knows nothing about their contents. The code here names the lost keys, and makes the
 * rows and the Raft log fit together again.
 *
 * For example, a damaged block held a page of a hash, and the log has an `HSET` of that hash which the tables
 * lack. The repair salvages the other blocks, deletes the hash (`data-survey.ts`), and writes a new log in
 * which the `HSET` is a deletion (`entry-filter.ts`).
 *
 * Planning changes nothing. The repair first replaces the log, and then each engine in one step. Until that
 * step the damaged files are in place, so a repair that was interrupted finds the same losses again. The
 * replaced files stay in `lost/<n>`.
 */
import { dirname, relative } from "node:path";
import { readDamage, writeDamage } from "../../cluster/damage/damage-record.ts";
import { SET_ASIDE_LEADERLESS } from "../../cluster/damage/leaderless-files.ts";
import type { FileSystem } from "../../env/env.ts";
import { makeDurableDirectory } from "../../storage/files/durable-directory.ts";
import type { Problem } from "../../storage/tools/problem.ts";
import { type Repaired, repairStore } from "../../storage/tools/repair.ts";
import { planRepair, type RepairOptions, type RepairPlan } from "../../storage/tools/repair-plan.ts";
import type { Progress } from "../../storage/tools/verify.ts";
import type { EncodedBatch } from "../../storage/write-batch.ts";
import { hasPeers } from "../has-peers.ts";
import {
  hasLeaderlessEngine,
  leaderlessLosses,
  notedKeyspaces,
  UNFINISHED_REFILL,
} from "./leaderless-plan.ts";
import type { NodeDirectory } from "./node-directory.ts";
import { planRaftRepair, type RaftPlan } from "./raft-plan.ts";
import { hasAllData, SET_ASIDE, setAsideStores, UNFINISHED_REBUILD, withRebuiltGroups } from "./set-aside.ts";
import { tablesOf } from "./stored-tables.ts";
import { writeLog } from "./write-log.ts";

export interface NodePlan extends Pick<RepairPlan, "directory" | "problems" | "steps" | "losses"> {
  /** Missing if the Raft keyspaces, or the leaderless ones, need no repair. */
  readonly raft: RaftRepair | undefined;
  readonly quorum: RepairPlan | undefined;
  readonly hasPeers: boolean;
}

interface RaftRepair extends RaftPlan {
  /** Of `engine`, or of the store that the node has set aside. */
  readonly store: RepairPlan;
  /** Writes that precede the corrections. */
  readonly copies: Iterable<EncodedBatch>;
}

const LOG = "raft-log";
/** The name of the new log until it is complete. */
const NEW_LOG = "raft-log.new";

const RAFT_STEP =
  "writes a new Raft log with the entries that the tables lack, and ends the sessions of clients and the history for watches";

/** Reads the whole data directory, and plans its repair. Throws `FileError` and `NEWER`. */
export function planNodeRepair(
  fs: FileSystem,
  { directory, identity }: NodeDirectory,
  options: RepairOptions & { readonly nowMs: number },
  progress: Progress,
): NodePlan {
  const planStore = (path: string): RepairPlan => planRepair(fs, path, options, progress);
  const engine = planStore(`${directory}/engine`);
  let store = engine;
  // An attempt may have ended before it dropped any table. The next one then has newer data.
  for (const path of setAsideStores(fs, directory, tablesOf(engine))) {
    store = planStore(path);
    if (hasAllData(tablesOf(store))) break;
  }
  const aside = store === engine ? undefined : store.directory;
  const combined = aside === undefined ? undefined : withRebuiltGroups(tablesOf(store), tablesOf(engine));
  const quorum = hasLeaderlessEngine(fs, directory) ? planStore(`${directory}/quorum`) : undefined;
  const raft = planRaftRepair({
    fs,
    identity,
    tables: combined ?? tablesOf(store),
    logDirectory: `${directory}/${isBetweenLogs(fs, directory) ? NEW_LOG : LOG}`,
    noted: quorum && notedKeyspaces(quorum),
    nowMs: options.nowMs,
  });
  const problemAt = (path: string, what: string): Problem[] => [{ path, offset: 0, what }];
  const ofRaft = [
    ...(aside === undefined ? [] : problemAt(aside, UNFINISHED_REBUILD)),
    ...(isBetweenLogs(fs, directory) ? problemAt(directory, "an earlier repair was interrupted") : []),
    ...store.problems,
    ...raft.problems,
  ];
  const { findings, rebuilding } = readDamage(fs, directory);
  const ofRefill = rebuilding.includes("quorum") ? problemAt(`${directory}/quorum`, UNFINISHED_REFILL) : [];
  const problems = [...ofRaft, ...(quorum?.problems ?? []), ...ofRefill];
  const isRecorded = findings.length + rebuilding.length > 0;
  const linesOf = (kind: "steps" | "losses", plan: RepairPlan | undefined): string[] =>
    plan?.[kind].map((line) => `${relative(directory, plan.directory)}: ${line}`) ?? [];
  return {
    directory,
    problems:
      problems.length === 0 && isRecorded
        ? problemAt(directory, "the node has recorded damage that is gone now")
        : problems,
    steps: [
      ...linesOf("steps", store),
      ...(aside === undefined
        ? []
        : [`makes ${aside} the node's engine again, with the groups that are rebuilt already`]),
      ...(ofRaft.length > 0 ? [RAFT_STEP] : []),
      ...linesOf("steps", quorum),
      ...(isRecorded ? ["clears the node's record of the damage"] : []),
    ],
    losses: [
      ...linesOf("losses", store),
      ...raft.losses,
      ...linesOf("losses", quorum),
      ...(quorum ? leaderlessLosses(quorum, raft.places) : []),
      ...ofRefill.map(({ what }) => `quorum: ${what}`),
    ],
    raft: ofRaft.length > 0 ? { ...raft, store, copies: combined?.copies() ?? [] } : undefined,
    quorum: quorum?.problems.length ? quorum : undefined,
    hasPeers: hasPeers(identity),
  };
}

/** Carries out the plan. Throws `FileError`; the repair can then be started again. */
export async function repairNode(
  fs: FileSystem,
  { directory, raft, quorum, hasPeers: isSalvaged }: NodePlan,
  lost: string,
): Promise<Repaired> {
  const done: Repaired[] = [];
  makeDurableDirectory(fs, lost);
  // This comes first, because a node can start after an interrupted repair.
  writeDamage(fs, directory, { ...readDamage(fs, directory), isSalvaged });
  if (raft !== undefined) {
    done.push(replaceLog(fs, directory, raft, lost));
    const engine = `${directory}/engine`;

    makeDurableDirectory(fs, engine);
    done.push(await repairStore(raft.store, `${lost}/engine`, batchesOf(raft)));
    if (raft.store.directory !== engine) {
      move(fs, engine, `${lost}/rebuilt-engine`);
      move(fs, raft.store.directory, engine);
    }
  }
  if (quorum !== undefined) {
    makeDurableDirectory(fs, quorum.directory);
    done.push(await repairStore(quorum, `${lost}/quorum`));
  }
  // A node deletes these folders once it has all its data.
  for (const name of [SET_ASIDE, SET_ASIDE_LEADERLESS])
    if (fs.exists(`${directory}/${name}`)) move(fs, `${directory}/${name}`, `${lost}/${name}`);
  writeDamage(fs, directory, { ...readDamage(fs, directory), findings: [], rebuilding: [] });
  return {
    moved: done.flatMap(({ moved }) => moved),
    written: done.reduce((sum, { written }) => sum + written, 0),
  };
}

function* batchesOf({ copies, corrections }: RaftRepair): Generator<EncodedBatch> {
  yield* copies;
  yield corrections;
}

function move(fs: FileSystem, from: string, to: string): void {
  fs.rename(from, to);
  fs.syncDirectorySync(dirname(to));
  fs.syncDirectorySync(dirname(from));
}

/** Whether an interrupted repair has moved the old log away, but has not renamed the new one. */
function isBetweenLogs(fs: FileSystem, directory: string): boolean {
  return !fs.exists(`${directory}/${LOG}`) && fs.exists(`${directory}/${NEW_LOG}`);
}

function replaceLog(
  fs: FileSystem,
  directory: string,
  { oldLog, keptLogs }: RaftPlan,
  lost: string,
): Repaired {
  const [log, newLog] = [`${directory}/${LOG}`, `${directory}/${NEW_LOG}`];
  if (isBetweenLogs(fs, directory)) fs.rename(newLog, log);
  // With this folder in place, an incomplete new log is never taken for the log.
  makeDurableDirectory(fs, log);
  for (const name of fs.list(newLog)) fs.remove(`${newLog}/${name}`);
  writeLog(fs, newLog, oldLog, keptLogs);
  const moved = fs.list(log);
  move(fs, log, `${lost}/${LOG}`);
  move(fs, newLog, log);
  return { moved, written: 0 };
}

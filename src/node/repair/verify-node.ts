import { readDamage } from "../../cluster/damage/damage-record.ts";
import type { FileSystem } from "../../env/env.ts";
import { counted } from "../../lib/counted.ts";
import { readManifest } from "../../storage/manifest/manifest.ts";
import type { Problem } from "../../storage/tools/problem.ts";
import { readableEntries } from "../../storage/tools/readable-entries.ts";
import { type Progress, type StoreReport, verifyStore } from "../../storage/tools/verify.ts";
import { checkLog } from "./check-log.ts";
import { hasLeaderlessEngine, UNFINISHED_REFILL } from "./leaderless-plan.ts";
import type { NodeDirectory } from "./node-directory.ts";
import { planRaftRepair } from "./raft-plan.ts";
import { setAsideStores, UNFINISHED_REBUILD } from "./set-aside.ts";

/** Checks the files of a node's stores and its Raft log, and that the log and the rows fit together. */
export function verifyNode(fs: FileSystem, node: NodeDirectory, progress: Progress): StoreReport {
  const { directory } = node;
  const engine = verifyStore(fs, `${directory}/engine`, progress);
  const hasQuorum = hasLeaderlessEngine(fs, directory);
  const quorum = hasQuorum ? verifyStore(fs, `${directory}/quorum`, progress) : undefined;
  const { findings, rebuilding } = readDamage(fs, directory);
  const problems = [
    ...engine.problems,
    ...(quorum?.problems ?? []),
    ...(rebuilding.includes("quorum")
      ? [{ path: `${directory}/quorum`, offset: 0, what: UNFINISHED_REFILL }]
      : []),
    ...(engine.problems.length === 0
      ? checkContents(fs, node)
      : checkLog(fs, `${directory}/raft-log`).problems),
  ];
  const recorded = findings.map(
    ({ store, file, what }) => `${directory}/${store}/${file}: the node has recorded damage: ${what}`,
  );
  const sizeOf = ({ summary }: StoreReport): string => summary.slice(summary.indexOf(": ") + 2);
  const found = problems.length === 0 ? "no problems" : counted(problems.length, "problem");
  return {
    problems,
    notes: [...engine.notes, ...(quorum?.notes ?? []), ...recorded],
    summary: `${found}: ${sizeOf(engine)}, and the Raft log${quorum ? `; in quorum, ${sizeOf(quorum)}` : ""}`,
  };
}

function checkContents(fs: FileSystem, { directory, identity }: NodeDirectory): readonly Problem[] {
  const engine = `${directory}/engine`;
  const rows = () => readableEntries(fs, engine, readManifest(fs, engine)!.tables);
  const tables = { directory: engine, rows, lostRanges: [] };
  const [aside] = setAsideStores(fs, directory, tables);
  if (aside !== undefined) return [{ path: aside, offset: 0, what: UNFINISHED_REBUILD }];
  const logDirectory = `${directory}/raft-log`;
  return planRaftRepair({ fs, identity, tables, logDirectory, noted: undefined, nowMs: 0 }).problems;
}

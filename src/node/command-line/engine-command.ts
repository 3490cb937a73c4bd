/**
 * `flotilla engine`: verifies and repairs the data directory of a node (`../repair`) or a store of the engine
 * (`storage/tools`), and dumps files.
 */

import { type Command, CommanderError } from "commander";
import { type Clock, FileError, type FileSystem } from "../../env/env.ts";
import { counted } from "../../lib/counted.ts";
import { LogSyncError } from "../../replica/log/log-errors.ts";
import { wholeNumber } from "../../settings/setting.ts";
import { StartError } from "../../settings/start-error.ts";
import { LOCK } from "../../storage/files/file-names.ts";
import { lockedBy } from "../../storage/recovery.ts";
import { messageOf, StorageError } from "../../storage/storage-error.ts";
import { dump, recognize } from "../../storage/tools/dump.ts";
import { showProblem } from "../../storage/tools/problem.ts";
import { NO_PROGRESS, ProgressLine } from "../../storage/tools/progress.ts";
import { newLostFolder, repairStore } from "../../storage/tools/repair.ts";
import { planRepair, type RepairPlan } from "../../storage/tools/repair-plan.ts";
import { UnreadablePages } from "../../storage/tools/unreadable-pages.ts";
import {
  inventoryOf,
  isStore,
  type Progress,
  type StoreReport,
  verifyStore,
} from "../../storage/tools/verify.ts";
import { hasPeers } from "../has-peers.ts";
import { checkLog } from "../repair/check-log.ts";
import { type NodeDirectory, nodeAt } from "../repair/node-directory.ts";
import { type NodePlan, planNodeRepair, repairNode } from "../repair/repair-node.ts";
import { verifyNode } from "../repair/verify-node.ts";
import { MEMBER_REMEDIES } from "./advice.ts";
import { newCommand, splitAtEquals } from "./command-line.ts";

export const ENGINE_EXIT_CODES = {
  /** The store has no problems, or all are repaired. */
  ok: 0,
  problems: 1,
  /**
   * The command could not run: wrong arguments, an open store, a member of a cluster, a newer format or a
   * disk error.
   */
  failed: 2,
} as const;

export interface Surroundings {
  /** The command as users type it, for help and advice. */
  readonly name: string;
  readonly fs: FileSystem;
  readonly clock: Clock;
  readonly isTerminal: boolean;
  writeOut(text: string): void;
  writeError(text: string): void;
}

const BEFORE_LAST_COPY =
  "Keep the other members down. Before you repair the last copy, copy the data directories of all members, and compare their repair plans. " +
  "Follow all steps in docs/damage.md#repair-the-last-copy.";

const examples = (name: string): string => `
Examples:
  ${name} verify ./data          finds damage, and changes nothing
  ${name} repair ./data          prints what a repair would do and lose, and changes nothing
  ${name} repair ./data --yes    repairs the files, and keeps the removed files in ./data/lost
  ${name} dump ./data/engine/000012.table --limit 20

First stop the node or program that uses the directory. For a node, verify and repair cover its tables, its Raft log, its
collections and its leaderless keyspaces. repair refuses a member of a larger cluster, which gets its data from the other
members instead (see docs/damage.md). repair needs free disk space for the tables and the log that it writes.

verify cannot detect two kinds of damage: files that were replaced by older copies together with the manifest, and
damage to the last record of a log or manifest after a crash.

Exit codes: 0 no problems, or repaired; 1 problems were found; 2 the command could not run.`;

/** Runs one command. Resolves with its exit code. */
export async function runEngineCommand(args: readonly string[], around: Surroundings): Promise<number> {
  let exitCode: number = ENGINE_EXIT_CODES.ok;
  const run = (action: () => number | Promise<number>): Promise<void> =>
    Promise.resolve(action()).then((code) => {
      exitCode = code;
    });
  const command = engineCommand(around.name, {
    verify: (directory, flags) => run(() => verify(directory, flags, around)),
    repair: (directory, flags) => run(() => repair(directory, flags, around)),
    dump: (file, flags) => run(() => dumpFile(file, flags, around)),
  });
  for (const each of [command, ...command.commands]) {
    each.exitOverride().configureOutput({
      writeOut: around.writeOut,
      writeErr: (text) => around.writeError(text),
    });
  }
  try {
    if (args.length === 0) command.help({ error: true });
    await command.parseAsync(args.flatMap(splitAtEquals), { from: "user" });
    return exitCode;
  } catch (error) {
    if (error instanceof CommanderError)
      return error.exitCode === 0 ? ENGINE_EXIT_CODES.ok : ENGINE_EXIT_CODES.failed;
    if (![StorageError, FileError, LogSyncError, StartError].some((kind) => error instanceof kind))
      throw error;
    around.writeError(`error: ${messageOf(error)}\n`);
    return ENGINE_EXIT_CODES.failed;
  }
}

interface VerifyFlags {
  readonly json?: true;
  readonly progress?: true;
}

interface RepairFlags extends VerifyFlags {
  readonly yes?: true;
  readonly dryRun?: true;
  readonly afterDamage?: true;
  readonly lastCopy?: true;
}

interface DumpFlags {
  readonly json?: true;
  readonly keysOnly?: true;
  readonly limit?: string;
  readonly number?: string;
}

interface Actions {
  readonly verify: (directory: string, flags: VerifyFlags) => Promise<void>;
  readonly repair: (directory: string, flags: RepairFlags) => Promise<void>;
  readonly dump: (file: string, flags: DumpFlags) => Promise<void>;
}

const NO_ACTION = async (): Promise<void> => {};

/** The commands with their options; without `actions` only to look at. */
export function engineCommand(
  name: string,
  { verify, repair, dump }: Actions = { verify: NO_ACTION, repair: NO_ACTION, dump: NO_ACTION },
): Command {
  const command = newCommand(
    name,
    "Verifies, repairs and dumps the files of a node or of an embedded store.",
    examples(name),
  );
  command
    .command("verify <directory>")
    .description(
      "check every file of a node's data directory or of a store, and check that the files are consistent with each other; changes nothing",
    )
    .option("--json", "print one JSON object")
    .option("--progress", "show the progress even if standard error is not a terminal")
    .action(verify);
  command
    .command("repair <directory>")
    .description("make a damaged data directory or store usable again, and report what is lost")
    .option("--yes", "repair the store; without this flag only the plan is printed")
    .option("--dry-run", "print only the plan, even with --yes")
    .option("--after-damage", "also recover the writes that follow a damaged part of the write-ahead log")
    .option("--last-copy", "repair a member of a larger cluster, because no other node has its data")
    .option("--json", "print one JSON object")
    .option("--progress", "show the progress even if standard error is not a terminal")
    .action(repair);
  command
    .command("dump <file>")
    .description("print the readable contents of a table, a log file, a manifest or CURRENT")
    .option("--keys-only", "omit the values")
    .option("--json", "print one JSON object per line")
    .option("--limit <count>", "print at most this many entries or operations")
    .option("--number <number>", "the file's number in the store, if the file has been renamed")
    .action(dump);
  return command;
}

function verify(path: string, flags: VerifyFlags, around: Surroundings): number {
  const node = nodeAt(around.fs, path);
  const directory = node?.directory ?? path;
  return withLock(directory, node, around, false, () => {
    const report = reportOn(directory, node, flags, around);
    if (flags.json === true) around.writeOut(`${JSON.stringify(report)}\n`);
    else tell(report, around);
    if (report.problems.length === 0) return ENGINE_EXIT_CODES.ok;
    if (flags.json === true) return ENGINE_EXIT_CODES.problems;
    around.writeOut(
      `${remedyOfMember(node, around) ?? `what a repair would do: ${around.name} repair ${directory}`}\n`,
    );
    return ENGINE_EXIT_CODES.problems;
  });
}

function reportOn(
  directory: string,
  node: NodeDirectory | undefined,
  flags: VerifyFlags,
  around: Surroundings,
): StoreReport {
  return withProgress(flags, around, (progress) =>
    node === undefined ? verifyStore(around.fs, directory, progress) : verifyNode(around.fs, node, progress),
  );
}

/** What to do instead of a repair; `undefined` for a single node, and for a store outside of a node. */
function remedyOfMember(node: NodeDirectory | undefined, { fs }: Surroundings): string | undefined {
  if (node === undefined || !hasPeers(node.identity)) return undefined;
  const isLogIntact = checkLog(fs, `${node.directory}/raft-log`).problems.length === 0;
  return (
    `${node.identity.node} is a member of a larger cluster. After a repair it could lack writes that the other members expect it to have. ` +
    MEMBER_REMEDIES[isLogIntact ? "damagedTables" : "damagedLog"]
  );
}

function tell({ problems, notes, summary }: StoreReport, around: Surroundings): void {
  for (const problem of problems) around.writeOut(`${showProblem(problem)}\n`);
  for (const note of notes) around.writeOut(`note: ${note}\n`);
  around.writeOut(`${summary}\n`);
}

function repair(path: string, flags: RepairFlags, around: Surroundings): Promise<number> {
  const { fs } = around;
  const node = nodeAt(fs, path);
  const directory = node?.directory ?? path;
  const writes = flags.yes === true && flags.dryRun !== true;
  return withLock(directory, node, around, writes, async () => {
    const remedy = flags.lastCopy === true ? undefined : remedyOfMember(node, around);
    if (remedy !== undefined) {
      around.writeError(
        `error: ${remedy}\nNothing was changed; --last-copy repairs the node anyway. ${BEFORE_LAST_COPY}\n`,
      );
      return ENGINE_EXIT_CODES.failed;
    }
    const options = { afterDamage: flags.afterDamage === true, nowMs: Math.round(around.clock.wallMs()) };
    const plan = withProgress(flags, around, (progress) =>
      node === undefined
        ? planRepair(fs, directory, options, progress)
        : planNodeRepair(fs, node, options, progress),
    );
    const asJson = flags.json === true;
    const { problems, steps, losses } = plan;
    if (asJson && (problems.length === 0 || !writes)) {
      around.writeOut(`${JSON.stringify({ repaired: false, problems, steps, losses })}\n`);
      return problems.length === 0 ? ENGINE_EXIT_CODES.ok : ENGINE_EXIT_CODES.problems;
    }
    if (problems.length === 0) {
      around.writeOut("nothing to repair\n");
      return ENGINE_EXIT_CODES.ok;
    }
    if (!asJson) tellPlan(plan, around);
    if (!asJson && node !== undefined && hasPeers(node.identity)) around.writeOut(`\n${BEFORE_LAST_COPY}\n`);
    if (!writes) {
      around.writeOut(
        `\nNothing was changed. To repair the store: ${around.name} repair ${directory}${flags.lastCopy ? " --last-copy" : ""} --yes\n`,
      );
      return ENGINE_EXIT_CODES.problems;
    }
    const lost = newLostFolder(fs, directory);
    const { moved, written } = await ("raft" in plan ? repairNode(fs, plan, lost) : repairStore(plan, lost));
    const report = reportOn(directory, node, flags, around);
    if (asJson) {
      const result = { repaired: true, problems, steps, losses, lost, moved: moved.length, written, report };
      around.writeOut(`${JSON.stringify(result)}\n`);
    } else {
      around.writeOut(
        `\nrepaired: ${counted(written, "table")} written, ${counted(moved.length, "file")} moved to ${lost}\n`,
      );
      tell(report, around);
    }
    return report.problems.length === 0 ? ENGINE_EXIT_CODES.ok : ENGINE_EXIT_CODES.problems;
  });
}

function tellPlan({ directory, problems, steps, losses }: RepairPlan | NodePlan, around: Surroundings): void {
  const list = (title: string, lines: readonly string[]): void => {
    if (lines.length > 0) around.writeOut(`${title}\n${lines.map((line) => `  - ${line}\n`).join("")}`);
  };
  list("Problems:", problems.map(showProblem));
  list("A repair does this:", [
    ...steps,
    `the removed files are kept in ${directory}/lost; delete them when you do not need them`,
  ]);
  list("Lost or uncertain:", losses.length > 0 ? losses : ["nothing"]);
}

function dumpFile(file: string, flags: DumpFlags, around: Surroundings): number {
  const number = numberOf("--number", flags.number);
  const limit = numberOf("--limit", flags.limit) ?? Number.POSITIVE_INFINITY;
  if (!around.fs.exists(file)) throw new FileError("ENOENT", `there is no file ${file}`);
  const found = recognize(around.fs, file, number);
  if (found === undefined) {
    around.writeError(
      `error: ${file} does not have the name of a store file (000012.table, 000013.wal, 000014.manifest, CURRENT); if it is one, pass its number with --number\n`,
    );
    return ENGINE_EXIT_CODES.failed;
  }
  const options = { keysOnly: flags.keysOnly === true, json: flags.json === true, limit };
  const whole = dump(new UnreadablePages(around.fs).fs, file, found, options, (line) =>
    around.writeOut(`${line}\n`),
  );
  return whole ? ENGINE_EXIT_CODES.ok : ENGINE_EXIT_CODES.problems;
}

function numberOf(flag: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const number = wholeNumber(text);
  if (number === undefined) throw new FileError("EINVAL", `${flag} must be a number, found "${text}"`);
  return number;
}

/**
 * Runs `action` under the lock of the node or the store, so that its files do not change. A directory that
 * can't be locked is read without, but not written to.
 */
function withLock<Result>(
  directory: string,
  node: NodeDirectory | undefined,
  around: Surroundings,
  writes: boolean,
  action: () => Result,
): Result {
  const { fs } = around;
  if (node === undefined && !isStore(inventoryOf(fs, directory)))
    throw new FileError("ENOENT", `there is no store in ${directory}: it has no CURRENT, tables or logs`);
  const path = `${directory}/${LOCK}`;
  let lock: { release(): void } | undefined;
  if (writes || fs.exists(path)) {
    try {
      lock = fs.lock(path);
    } catch (error) {
      if (writes) throw error;
      around.writeError(
        `note: cannot lock the store; do not open it before this command ends (${messageOf(error)})\n`,
      );
      lock = { release: () => {} };
    }
    if (lock === undefined) throw lockedBy(fs, directory);
  }
  let result: Result;
  try {
    result = action();
  } catch (error) {
    lock?.release();
    throw error;
  }
  if (result instanceof Promise) void result.finally(() => lock?.release()).catch(() => {});
  else lock?.release();
  return result;
}

function withProgress<Result>(
  flags: { readonly progress?: true },
  around: Surroundings,
  action: (progress: Progress) => Result,
): Result {
  if (!around.isTerminal && flags.progress !== true) return action(NO_PROGRESS);
  const line = new ProgressLine(around.clock, (text) => around.writeError(text), around.isTerminal);
  try {
    return action(line);
  } finally {
    line.end();
  }
}

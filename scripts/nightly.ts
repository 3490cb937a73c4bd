/** The program behind `.ci/nightly`; `--help` lists the choices. */
import { Argument, Command } from "commander";
import { ROOT } from "../test/house/source-files.ts";
import { testSeed } from "../test/support/seed.ts";
import { LONG_STAGES, nightlyStages } from "./nightly/checks.ts";
import { Progress } from "./nightly/progress.ts";
import { Checkout } from "./nightly/records.ts";
import { Seeds } from "./nightly/seeds.ts";

const seed = testSeed("nightly");
const stages = nightlyStages(seed);
const all = Object.keys(stages);
const command = new Command(".ci/nightly")
  .description("Run the checks that this commit has not passed yet, and record their results.")
  .addArgument(
    new Argument("[stages...]", `default: all; long: ${LONG_STAGES.join(", ")}`).choices([...all, "long"]),
  )
  .option("--status [commit]", "print the record of a commit instead (default: HEAD)")
  .parse();
const { status } = command.opts<{ status?: string | true }>();
const chosen =
  command.args.length === 0 ? all : command.args.flatMap((name) => (name === "long" ? LONG_STAGES : name));

const checkout = new Checkout(ROOT);
const progress = new Progress(checkout.recordsDirectory, seed, console.log);
process.exitCode = (status === undefined ? await runStages() : printRecord(status === true ? "HEAD" : status))
  ? 0
  : 1;

async function runStages(): Promise<boolean> {
  // With fewer rounds, a pass would mean less than the record says.
  delete process.env.RUNS;
  const warning = "the tree differs from its commit, so results are not recorded";
  if (!checkout.isClean()) console.log(warning);
  // Every stage runs even if an earlier one has failed, because each finds other bugs.
  const failed: string[] = [];
  for (const stage of chosen)
    if (!(await progress.complete(stage, stages[stage]!, checkout))) failed.push(stage);
  if (checkout.isClean()) progress.report(checkout.commit, all);
  else console.log(warning);
  for (const stage of failed) console.log(`failed: SEED=${seed} .ci/nightly ${stage}`);
  console.log(`stages: ${chosen.length - failed.length} passed, ${failed.length} failed`);
  return failed.length === 0;
}

function printRecord(revision: string): boolean {
  let commit: string;
  try {
    commit = checkout.resolve(revision);
  } catch {
    return command.error(`error: "${revision}" is no commit`);
  }
  const hasPassed = progress.report(commit, chosen);
  const seeds = new Seeds(checkout.recordsDirectory);
  console.log(seeds.report(commit).join("\n"));
  return hasPassed && seeds.unexplained().length === 0;
}

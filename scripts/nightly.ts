/** The program behind `.ci/nightly`; `--help` lists the choices. */
import { Argument, Command } from "commander";
import { ROOT } from "../test/house/source-files.ts";
import { testSeed } from "../test/support/seed.ts";
import { requiredStages, tests } from "./nightly/checks.ts";
import { type Checks, Progress } from "./nightly/progress.ts";
import { Checkout } from "./nightly/records.ts";
import { Seeds } from "./nightly/seeds.ts";

const seed = testSeed("nightly");
const required = requiredStages(seed);
// With the same seed, the stage `seeded` would repeat the inputs of the others.
const stages: Record<string, Checks> = { ...required, seeded: tests(["seeded"], seed + 1) };
const command = new Command(".ci/nightly")
  .description("Run the checks that have not passed with their present inputs, and record their results.")
  .addArgument(new Argument("[stages...]", "default: all but seeded").choices(Object.keys(stages)))
  .option("--only <text...>", "only the checks whose names contain one of these texts, such as test/e2e")
  .option("--status", "print the valid records, and run nothing")
  .parse();
const { only, status } = command.opts<{ only?: string[]; status?: true }>();
const chosen = Object.fromEntries(
  (command.args.length === 0 ? Object.keys(required) : command.args).map((name) => [
    name,
    narrowed(stages[name]!),
  ]),
);
if (Object.values(chosen).every(({ list }) => list().size === 0))
  command.error("error: no check of these stages matches --only");

const checkout = new Checkout(ROOT);
const progress = new Progress(checkout, seed, console.log);
process.exitCode = (status ? printRecords() : await runStages()) ? 0 : 1;

function narrowed({ list, run }: Checks): Checks {
  const isChosen = (name: string): boolean => only?.some((text) => name.includes(text)) ?? true;
  return { list: () => new Map([...list()].filter(([name]) => isChosen(name))), run };
}

async function runStages(): Promise<boolean> {
  // With these variables, a pass would mean something else than the record says.
  for (const name of Object.keys(process.env))
    if (/^(RUNS$|RAFT_SEED$|UPDATE_|FLOTILLA_NODE_|FLOTILLA_TEST_(BALANCED|NIGHTLY)$)/.test(name))
      delete process.env[name];
  const warning = "the tree differs from its commit, so results are not recorded";
  if (!checkout.isClean()) console.log(warning);
  // Every stage runs even if an earlier one has failed, because each finds other bugs.
  const failed: string[] = [];
  for (const [stage, checks] of Object.entries(chosen))
    if (!(await progress.complete(stage, checks))) failed.push(stage);
  if (checkout.isClean()) progress.report({ ...chosen, ...required });
  else console.log(warning);
  for (const stage of failed) console.log(`failed: SEED=${seed} .ci/nightly ${stage}`);
  console.log(`stages: ${Object.keys(chosen).length - failed.length} passed, ${failed.length} failed`);
  return failed.length === 0;
}

function printRecords(): boolean {
  if (!checkout.isClean()) command.error("error: the tree differs from its commit, so no record applies");
  const hasPassed = progress.report(chosen);
  const seeds = new Seeds(checkout.recordsDirectory);
  console.log(seeds.report(checkout.commit).join("\n"));
  return hasPassed && seeds.unexplained().length === 0;
}

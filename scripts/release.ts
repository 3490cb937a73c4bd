/**
 * `npm run release`: builds the files of a release in `build/release`, if the commit has passed the required
 * stages.
 */
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";
import { version } from "../package.json";
import { ROOT } from "../test/house/source-files.ts";
import { testSeed } from "../test/support/seed.ts";
import { requiredStages } from "./nightly/checks.ts";
import { Checkout } from "./nightly/records.ts";
import { buildFiles } from "./release/files.ts";
import { releaseNotes } from "./release/notes.ts";
import { requireTested } from "./release/tested.ts";

const OUTPUT = join(ROOT, "build/release");

const command = new Command("npm run release")
  .description("Build the files of a release in build/release, if the required stages have passed.")
  .parse();

try {
  // After a failure, the files of another commit must not pass for this one's.
  rmSync(OUTPUT, { recursive: true, force: true });
  const checkout = new Checkout(ROOT);
  const seed = testSeed("release");
  requireTested(checkout, requiredStages(seed), seed, console.log);
  const notes = releaseNotes((page) => readFileSync(join(ROOT, page), "utf8"), version);
  mkdirSync(OUTPUT, { recursive: true });
  await buildFiles(checkout.commit, version, notes, OUTPUT);
  console.log(`made ${version} from ${checkout.commit} in ${OUTPUT}`);
} catch (error) {
  command.error(`cannot release ${version}: ${(error as Error).message}`);
}

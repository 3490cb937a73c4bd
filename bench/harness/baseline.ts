/** Another version of Flotilla as a peer. */

import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { InvalidArgumentError, Option } from "commander";
import { RELEASES, type Release, unpack } from "../../test/compatibility/earlier-release.ts";
import { ROOT } from "../../test/house/source-files.ts";

export function baselineOption(effect = "also measure"): Option {
  return new Option(
    "--baseline <version>",
    `${effect} this release, commit or checkout directory of Flotilla`,
  );
}

/**
 * Returns the source directory for the value of `--baseline`. A release or commit is unpacked from the Git
 * history, and runs with the dependencies of this checkout.
 */
export async function checkoutOf(baseline: string | undefined): Promise<string | undefined> {
  if (baseline === undefined) return undefined;
  if ([nodeFileIn(baseline), join(baseline, "node_modules")].every(existsSync)) return resolve(baseline);
  const revision = `${RELEASES.find(({ version }) => version === baseline)?.commit ?? baseline}^{commit}`;
  const commit = (await Bun.$`git rev-parse --verify --short ${revision}`.cwd(ROOT).nothrow().text()).trim();
  if (commit !== "") return (await unpack({ commit } as Release))!.root;
  throw new InvalidArgumentError(
    `the baseline ${baseline} is neither a release or commit in this clone, nor a checkout with node_modules`,
  );
}

/** The commit of this checkout, with a suffix if it has changes. Empty outside a clone. */
export async function describeCommit(): Promise<string> {
  return (await Bun.$`git describe --always --dirty`.cwd(ROOT).nothrow().text()).trim();
}

export function nodeFileIn(checkout: string): string {
  return join(checkout, "src/bin/node.ts");
}

/** The released versions, and their source from the history of this repository. */
import { afterAll } from "bun:test";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../house/source-files.ts";
import { sharedDirectory } from "../support/shared-directory.ts";

export const RELEASES = [
  { version: "0.1.0", commit: "6f59d9b", featureLevel: 1 },
  { version: "0.2.0", commit: "1c71804", featureLevel: 2 },
  { version: "0.3.0", commit: "f69d13a", featureLevel: 3 },
  { version: "0.4.0", commit: "3286e11", featureLevel: 4 },
  { version: "0.5.0", commit: "6c03f0f", featureLevel: 5 },
  { version: "0.6.0", commit: "2d57251", featureLevel: 6 },
  { version: "0.7.0", commit: "b986592", featureLevel: 7 },
  { version: "0.8.0", commit: "921160f", featureLevel: 8 },
  { version: "0.9.0", commit: "c6df5bf", featureLevel: 9 },
] as const;

export type Release = (typeof RELEASES)[number];

/** The only release whose nodes and clients work together with those of today. */
export const PREVIOUS_RELEASE: Release = RELEASES.at(-1)!;

export type ReleasedSource = Release &
  Disposable & {
    /** The root directory of the package. */
    readonly root: string;
  };

/** No test loads these, and they are a third of the files of a release. */
const UNUSED_FILES = [":!*.test.ts", ":!bench", ":!docs", ":!test/sim"];

/**
 * Unpacks the source of the previous release, with today's dependencies, for the tests of the calling file.
 * The list is empty if the history lacks the commit, as in a shallow clone.
 */
export async function releasedSources(): Promise<ReleasedSource[]> {
  const source = await unpack(PREVIOUS_RELEASE);
  afterAll(() => source?.[Symbol.dispose]());
  return source === undefined ? [] : [source];
}

export async function unpack(release: Release): Promise<ReleasedSource | undefined> {
  const { commit } = release;
  if (!Bun.spawnSync(["sh", "-c", 'git cat-file -e "$0"', commit], { cwd: ROOT }).success) {
    if (process.env.FLOTILLA_TEST_NO_SKIPS) throw new Error(`this clone does not have the commit ${commit}`);
    console.log(`skips tests with the code of ${commit}: this clone does not have the commit`);
    return undefined;
  }
  const directory = await sharedDirectory(`source-${commit}`, async (root) => {
    const archive = await Bun.$`git archive ${commit} ${UNUSED_FILES}`.cwd(ROOT).arrayBuffer();
    await new Bun.Archive(archive).extract(root);
    // So package.json keeps the libraries that only a release imports: d3-time-format.
    symlinkSync(join(ROOT, "node_modules"), join(root, "node_modules"));
    // Programs import the client library from the source, which saves a build.
    const manifest = join(root, "package.json");
    const exports = { ".": "./src/client/client.ts" };
    writeFileSync(manifest, JSON.stringify({ ...JSON.parse(readFileSync(manifest, "utf8")), exports }));
  });
  return { ...release, root: directory.path, [Symbol.dispose]: () => directory[Symbol.dispose]() };
}

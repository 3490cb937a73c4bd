/** Builds the files of a release. */
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../../test/house/source-files.ts";

/** The flags of `scripts/build.ts` for each system. Linux on x64 names no target, so it gets bytecode. */
const SYSTEMS: Readonly<Record<string, readonly string[]>> = {
  "linux-x64": [],
  "linux-arm64": crossBuild("bun-linux-aarch64"),
  "macos-x64": crossBuild("bun-darwin-x64"),
  "macos-arm64": crossBuild("bun-darwin-aarch64"),
};

/** Bun's own notice of its license and of the libraries that it links. Each executable contains Bun. */
const BUN_LICENSE = join("node_modules", "bun-types", "docs", "project", "license.mdx");

/**
 * Writes an archive for each system, the npm package, the notes and, last, their checksums into `output`. The
 * build uses a fresh copy of `commit` and its dependencies, so no ignored or patched file enters a release.
 */
export async function buildFiles(
  commit: string,
  version: string,
  notes: string,
  output: string,
): Promise<void> {
  if (process.platform !== "linux" || process.arch !== "x64") throw new Error("the build needs Linux on x64");
  const source = mkdtempSync(join(tmpdir(), "flotilla-release-"));
  const run = (...words: string[]): void => {
    console.log(words.join(" "));
    const { success } = Bun.spawnSync(words, { cwd: source, stdio: ["ignore", "inherit", "inherit"] });
    if (!success) throw new Error(`${words.join(" ")} failed`);
  };
  try {
    run("git", "-C", ROOT, "archive", "--output", join(source, "source.tar"), commit);
    run("tar", "-xf", "source.tar");
    // This also installs Bun for the other systems, and checks it against the lock file.
    const systems = ["--os=linux", "--os=darwin", "--cpu=x64", "--cpu=arm64"];
    run(process.execPath, "install", "--frozen-lockfile", "--ignore-scripts", "--silent", ...systems);
    run(process.execPath, "scripts/package.ts");
    run("npm", "pack", "--ignore-scripts", "--loglevel=error", "--pack-destination", output);
    for (const [system, flags] of Object.entries(SYSTEMS)) {
      const name = `flotilla-${version}-${system}`;
      run(process.execPath, "scripts/build.ts", "--outfile", `${name}/flotilla`, ...flags);
      run("cp", "-R", "LICENSE", "dist/licenses.txt", "dist/sbom.cdx.json", "deploy/systemd", name);
      run("cp", BUN_LICENSE, `${name}/bun-license.md`);
      run("tar", "--owner=0", "--group=0", "-czf", join(output, `${name}.tar.gz`), name);
    }
  } finally {
    rmSync(source, { recursive: true });
  }
  writeFileSync(join(output, "RELEASE-NOTES.md"), notes);
  writeFileSync(
    join(output, "SHA256SUMS"),
    await Bun.$`sha256sum ${readdirSync(output).sort()}`.cwd(output).text(),
  );
}

function crossBuild(target: string): string[] {
  return ["--target", target, "--runtime", `node_modules/@oven/${target}/bin/bun`];
}

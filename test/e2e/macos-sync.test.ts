/**
 * The syncs of macOS, on Linux: Bun is told that it runs on macOS, and loads a stand-in for its C library.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../house/source-files.ts";
import { canImitateMacos } from "../support/prerequisites.ts";

/** Prints the thread and the path of each F_FULLFSYNC, and fails it with the error in FAILURE. */
const LIBRARY = String.raw`
#define _GNU_SOURCE
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
int *__error(void) { return &errno; }
int fcntl(int descriptor, int command) {
  char link[64], path[4096] = {0};
  sprintf(link, "/proc/self/fd/%d", descriptor);
  if (command != 51 || readlink(link, path, sizeof path - 1) < 0) abort();
  dprintf(1, "%s %s\n", gettid() == getpid() ? "main" : "other", path);
  errno = atoi(getenv("FAILURE"));
  return errno == 0 ? 0 : -1;
}`;

describe.skipIf(!canImitateMacos)("on macOS", () => {
  let root: string;
  beforeAll(() => {
    root = mkdtempSync(join(tmpdir(), "flotilla-macos-"));
    writeFileSync(join(root, "library.c"), LIBRARY);
    const compile = ["cc", "-shared", "-fPIC", "-o", "libSystem.B.dylib", "library.c"];
    expect(Bun.spawnSync(compile, { cwd: root }).exitCode).toBe(0);
  });
  afterAll(() => rmSync(root, { recursive: true }));

  /** Runs `program` in an empty directory, and returns its lines of output. */
  async function run(program: string, failure = 0): Promise<string[]> {
    const cwd = mkdtempSync(join(root, "run-"));
    const child = Bun.spawn([process.execPath, "--define", 'process.platform="darwin"', "-e", program], {
      cwd,
      env: { ...process.env, LD_LIBRARY_PATH: root, FAILURE: String(failure) },
    });
    const [output, code] = await Promise.all([child.stdout.text(), child.exited]);
    expect(code).toBe(0);
    return output.replaceAll(cwd, ".").trimEnd().split("\n");
  }

  test.each([
    ["succeeds", 0, "done"],
    ["is not supported", constants.errno.ENOTSUP, "done"],
    ["fails", constants.errno.EIO, "EIO"],
  ])(
    "every sync calls F_FULLFSYNC, which %s, and only blocking ones use the main thread",
    async (_, failure, outcome) => {
      const program = `
      const fs = (await import("${ROOT}/src/env/bun-fs.ts")).bunFileSystem();
      const file = fs.open("file", "create");
      for (const sync of [() => file.sync(), () => file.syncNow(), () => fs.syncDirectory("."), () => fs.syncDirectorySync(".")])
        console.log(await Promise.try(sync).then(() => "done", (error) => error.code));`;
      const calls = ["other ./file", "main ./file", "other .", "main ."];
      expect(await run(program, failure)).toEqual(calls.flatMap((call) => [call, outcome]));
    },
  );

  test("a backup flushes the drive for its file and for its directory", async () => {
    const lines = await run(`
      const { DirectoryStore } = await import("${ROOT}/src/backup/store/directory-store.ts");
      await (await new DirectoryStore(".").create("file")).finish();`);
    expect(lines).toEqual([expect.stringMatching(/^other \.\/file\..*\.tmp$/), "other ."]);
  });

  test("the embedded engine flushes the drive for its log and for the tables of its background thread", async () => {
    const lines = await run(`
      await using store = await (await import("${ROOT}/src/storage/open.ts")).open("store");
      await store.put(Buffer.from("key"), Buffer.from("value"));
      console.log("written");
      await store.flush();`);
    const written = lines.indexOf("written");
    expect(lines.slice(0, written).join("\n")).toMatch(/\.wal$/m);
    expect(lines.slice(written).join("\n")).toMatch(/\.table/);
  });
});

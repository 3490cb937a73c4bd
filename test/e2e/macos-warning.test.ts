import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "../support/free-port.ts";
import { sourceOf } from "../support/programs.ts";

test.each([
  ["darwin", true],
  ["linux", false],
])("a node on %s warns that it is for development only: %p", async (platform, warns) => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-platform-"));
  const bun = [process.execPath, "--define", `process.platform="${platform}"`];
  const flags = ["--id", "n1", "--port", `${freePorts(1)[0]}`, "--data", directory, "--stop-with-stdin"];
  const node = Bun.spawn([...bun, sourceOf("node"), ...flags], { stdio: ["pipe", "ignore", "pipe"] });
  node.stdin.end();
  const [log, exitCode] = await Promise.all([node.stderr.text(), node.exited]);
  rmSync(directory, { recursive: true });
  expect(exitCode).toBe(0);
  expect(/warn .*macOS is for development only/.test(log)).toBe(warns);
});

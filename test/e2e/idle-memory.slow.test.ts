import { expect, test } from "bun:test";
import { fileURLToPath } from "node:url";

const SCRIPT = fileURLToPath(new URL("../support/idle-groups.ts", import.meta.url));
const NODES = 3;
/** The real value is 10.4. The limit leaves room for small additions, but not for a buffer per group. */
const KIB_PER_GROUP_MAX = 11;

/**
 * The memory of three nodes with this many shards, in bytes. It is measured in a new process, without leftovers of
 * other tests.
 */
async function held(shards: number): Promise<number> {
  const child = Bun.spawn([process.execPath, SCRIPT, String(shards)], { stdout: "pipe", stderr: "pipe" });
  const [output, complaints] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  expect(await child.exited, complaints).toBe(0);
  return Number(output);
}

test("a quiescent group uses little memory", async () => {
  const few = await held(64);
  // The heap of a process varies by half a megabyte, so few groups would give an inexact result.
  const many = await held(1024);
  const kibPerGroup = (many - few) / (1024 - 64) / NODES / 1024;
  expect(kibPerGroup).toBeGreaterThan(1);
  expect(kibPerGroup).toBeLessThan(KIB_PER_GROUP_MAX);
}, 180_000);

import { expect, test } from "bun:test";
import { fileURLToPath } from "node:url";

const SCRIPT = fileURLToPath(new URL("../support/idle-groups.ts", import.meta.url));
const NODES = 3;
/**
 * Runs measure from 14.1 to 15.3. The limit leaves room for that variation, but not for a buffer of 4 KiB per
 * group.
 */
const KIB_PER_GROUP_MAX = 17;

/**
 * The memory of three nodes with this many shards, in bytes. It is measured in a new process, without
 * leftovers of other tests.
 */
async function held(shards: number): Promise<number> {
  // Compiled code counts as heap, and varies by megabytes with the duration of the start.
  const env = { ...process.env, BUN_JSC_useJIT: "0" };
  const child = Bun.spawn([process.execPath, SCRIPT, String(shards)], {
    env,
    stdout: "pipe",
    stderr: "pipe",
  });
  const [output, complaints] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  expect(await child.exited, complaints).toBe(0);
  return Number(output);
}

test("a quiescent group uses little memory", async () => {
  const few = await held(64);
  const many = await held(512);
  const kibPerGroup = (many - few) / (512 - 64) / NODES / 1024;
  expect(kibPerGroup).toBeGreaterThan(1);
  expect(kibPerGroup).toBeLessThan(KIB_PER_GROUP_MAX);
});

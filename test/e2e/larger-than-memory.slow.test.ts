/** A node stores more data than it has memory, and serves all of it after a crash. */
import { expect, test } from "bun:test";
import { createCipheriv } from "node:crypto";
import { readFileSync } from "node:fs";
import { withCluster } from "../support/cluster.ts";
import { withMemory } from "../support/programs.ts";

const MIB = 1024 * 1024;
const MEMORY_MIB = 512;
const VALUE_BYTES = MIB / 16;
const KEYS = Array.from({ length: (1.25 * MEMORY_MIB * MIB) / VALUE_BYTES }, (_, i) => `key:${i}`);
const IN_FLIGHT = 32;
const ZEROS = Buffer.alloc(VALUE_BYTES);

/** Differs for each key, and cannot be compressed. */
const valueFor = (key: string): Buffer =>
  createCipheriv("aes-128-ctr", key.padEnd(16), Buffer.alloc(16)).update(ZEROS);

async function forAllKeys(action: (key: string) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < KEYS.length; at += IN_FLIGHT)
    await Promise.all(KEYS.slice(at, at + IN_FLIGHT).map(action));
}

test("a node writes and reads more data than its memory, and stays within that memory", () =>
  withCluster(
    { nodes: 1, shards: "default", wrappers: { n1: withMemory(MEMORY_MIB * MIB) } },
    async (cluster) => {
      const node = cluster.node("n1");
      const peakMib = (): number =>
        Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${node.pid}/status`, "utf8"))![1]) / 1024;
      expect(node.lines.join("\n")).toContain(`memoryMiB=${MEMORY_MIB} `);
      const writer = await cluster.connect();
      await forAllKeys((key) => writer.put(key, valueFor(key)));
      console.log(`peak while writing: ${peakMib().toFixed(0)} MiB`);
      expect(peakMib()).toBeLessThan(MEMORY_MIB);

      await node.kill();
      await node.start();
      const reader = await cluster.connect();
      await forAllKeys(async (key) => expect(valueFor(key).equals((await reader.get(key))!), key).toBeTrue());
      console.log(`peak while reading: ${peakMib().toFixed(0)} MiB`);
      expect(peakMib()).toBeLessThan(MEMORY_MIB);
    },
  ));

/** How long other clients wait while one client reads a whole large collection. */
import { connect } from "node:net";
import { formatNumber, tableOf, tell } from "../harness/output.ts";
import type { Words } from "../harness/servers.ts";
import { percentile } from "../harness/statistics.ts";
import { latenciesUntil } from "../harness/timing.ts";
import { MIB } from "../harness/usage.ts";
import { type BenchNode, fill, type Part, readAll, startNode, TYPES } from "./bench-node.ts";

const ELEMENTS = 1_000_000;
const READS = 3;
const IDLE_MS = 2000;

export const measureDelays: Part = async (share) => {
  await using node = await startNode();
  const size = Math.round(ELEMENTS * share);
  for (const type of TYPES) {
    tell(`filling a ${type}`);
    await fill(node, type, type, size);
  }
  await node.send(["SET", "probe", "1"]);
  await longestDelayMs(node, Bun.sleep(IDLE_MS));
  const rows: [string, ...number[]][] = [["no read", await longestDelayMs(node, Bun.sleep(IDLE_MS)), 0, 0]];
  for (const type of TYPES) {
    const command = readAll(type, type);
    tell(command[0]);
    let [delayMs, bytes] = [0, 0];
    const startMs = performance.now();
    for (let read = 0; read < READS; read++) {
      const reply = discardReply(node.process.port, command, type === "hash" ? 2 * size : size);
      delayMs = Math.max(delayMs, await longestDelayMs(node, reply));
      bytes = await reply;
    }
    rows.push([command[0], delayMs, (performance.now() - startMs) / READS, bytes / MIB]);
  }
  const table = tableOf(["read", "longest GET, ms", "read, ms", "reply, MiB"], rows);
  return `${table}\nOne client reads ${formatNumber(size)} elements ${READS} times, while another sends one GET after the other.`;
};

export async function longestDelayMs(node: BenchNode, until: Promise<unknown>): Promise<number> {
  return percentile(await latenciesUntil(until, () => node.send(["GET", "probe"])), 100);
}

/**
 * Resolves to the bytes of the reply. Parsing it would delay the other client, which runs in this process.
 */
function discardReply(port: number, command: Words, items: number): Promise<number> {
  const { promise, resolve, reject } = Promise.withResolvers<number>();
  let [head, tail, bytes] = ["", "", 0];
  connect(port, "127.0.0.1")
    .on("data", (chunk: Buffer) => {
      if (head.length < 100) head += chunk.toString("latin1", 0, 100);
      tail = (tail + chunk.subarray(-5).toString("latin1")).slice(-5);
      bytes += chunk.length;
    })
    .on("error", reject)
    .on("close", () => {
      if (head.startsWith(`*${items}\r\n`) && tail === "+OK\r\n") resolve(bytes);
      else reject(new Error(`${command[0]} did not return ${items} items: ${JSON.stringify(head)}`));
    })
    .write(`${command.join(" ")}\r\nQUIT\r\n`);
  return promise;
}

/** Nodes that may open few files. */
import { expect, test } from "bun:test";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RedisClient } from "bun";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import { NodeProcess } from "../support/node-process.ts";

const OPEN_FILES_MAX = 256;
const limitedTo = (files: number): string[] => ["sh", "-c", `ulimit -n ${files}; exec "$@"`, "sh"];

/** Opens connections that do nothing more after one PING. Returns how many were answered with PONG. */
async function openIdle(port: number, count: number): Promise<{ served: number; close: () => void }> {
  let served = 0;
  let answered = 0;
  const sockets = await Promise.all(
    Array.from({ length: count }, () => {
      let isOver = false;
      const over = (): void => {
        if (!isOver) answered++;
        isOver = true;
      };
      return Bun.connect({
        hostname: "127.0.0.1",
        port,
        socket: {
          open: (socket) => void socket.write("PING\r\n"),
          data: (_socket, bytes) => {
            if (Buffer.from(bytes).toString() === "+PONG\r\n") served++;
            over();
          },
          close: over,
          error: over,
        },
      }).catch(over);
    }),
  );
  await eventually("every client has an answer, or is disconnected", () => answered === count);
  return { served, close: () => sockets.forEach((socket) => void socket?.end()) };
}

test("more idle clients than the process may open files: writes go on, and new clients are served later", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-small-"));
  const [port] = freePorts(1);
  const node = new NodeProcess("n1", port!, ["--data", join(directory, "n1")], limitedTo(OPEN_FILES_MAX));
  try {
    await node.start();
    expect(node.lines.filter((line) => line.includes(`openFilesMax=${OPEN_FILES_MAX}`))).toHaveLength(1);
    await eventually("the node is ready", () => node.lines.some((line) => /^ready/.test(line)));
    const writer = new RedisClient(`redis://127.0.0.1:${port}`);
    await writer.set("before", "1");
    const idle = await openIdle(port!, 2 * OPEN_FILES_MAX);
    expect(idle.served).toBeGreaterThan(50);
    expect(idle.served).toBeLessThan(OPEN_FILES_MAX);
    // More than a memtable and a segment of the log, so that files are created.
    const value = "x".repeat(1024 * 1024);
    for (let n = 0; n < 80; n++) await writer.set(`key ${n}`, value);
    expect(readdirSync(`/proc/${node.pid}/fd`).length).toBeLessThan(OPEN_FILES_MAX - 20);
    idle.close();
    await eventually("a new client is served", async () => {
      const late = new RedisClient(`redis://127.0.0.1:${port}`, { autoReconnect: false });
      const found = await late.get("before");
      late.close();
      return found === "1";
    });
    writer.close();
    expect(await node.kill("SIGTERM")).toEqual({ code: 0, signal: null });
  } finally {
    await node.kill();
    rmSync(directory, { recursive: true, force: true });
  }
});

test("a node that may open too few files says so and what to do", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-small-"));
  const node = new NodeProcess("n1", 1, ["--data", join(directory, "n1")], limitedTo(100));
  await expect(node.start()).rejects.toThrow("raise the limit with `ulimit -n`");
  expect(readdirSync(directory)).toEqual([]);
  rmSync(directory, { recursive: true });
});

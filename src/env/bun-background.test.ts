import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { FLUSH_JOB } from "../storage/background-jobs.ts";
import { REMOVE_JOB } from "../storage/files/file-removals.ts";
import { Memtable } from "../storage/memtable/memtable.ts";
import { BATCH_HEADER_BYTES, EncodedBatch } from "../storage/write-batch.ts";
import { bunBackground } from "./bun-background.ts";
import { FileError } from "./env.ts";

function flushArgument(directory: string) {
  const batch = new EncodedBatch();
  batch.put(Buffer.from("key"), Buffer.from("value"));
  const memtable = new Memtable(100);
  memtable.insert(batch.bytes, BATCH_HEADER_BYTES, batch.byteLength, batch.count, 1);
  const table = {
    blockBytes: 4096,
    restartInterval: 16,
    bloomBitsPerKey: 10,
    partitionBytes: 200,
    compression: "none",
  } as const;
  return { directory, fileNumber: 1, memtable: memtable.share(), snapshots: [], table };
}

test("a job runs in the worker, on memory shared with it", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-background-"));
  const background = bunBackground();
  try {
    const result = await background.run(FLUSH_JOB, flushArgument(directory));
    expect(result).toMatchObject({ number: 1, entries: 1, largestSequence: 1 });
    const failure = await background.run(FLUSH_JOB, flushArgument(directory)).catch((error: Error) => error);
    expect(failure).toBeInstanceOf(FileError);
    expect(failure).toMatchObject({ code: "EEXIST" });
  } finally {
    await background.close();
    rmSync(directory, { recursive: true });
  }
});

test("an unknown job fails, and so does a job after close", async () => {
  const background = bunBackground();
  await expect(background.run("nonsense", 1)).rejects.toThrow("there is no job nonsense");
  await background.close();
  await expect(background.run("nonsense", 1)).rejects.toThrow("is closed");
});

test("closing waits for running jobs; without any worker it returns at once", async () => {
  await bunBackground().close();
  const background = bunBackground();
  const job = background.run(REMOVE_JOB, []).then(() => "done", String);
  await background.close();
  expect(Bun.peek(job)).toBe("done");
});

test("an idle worker does not keep the process alive, a running job does", async () => {
  const script = `
    const { bunBackground } = await import(${JSON.stringify(new URL("./bun-background.ts", import.meta.url).href)});
    bunBackground().run("nonsense", 1).catch(() => console.log("done"));
  `;
  const child = Bun.spawn([process.execPath, "-e", script], { stdout: "pipe" });
  expect(await new Response(child.stdout).text()).toBe("done\n");
  expect(await child.exited).toBe(0);
});

test("if the worker can't start, its jobs fail, and closing does not wait for it", async () => {
  const background = bunBackground("file:///nowhere/worker.ts");
  // Twice: the second attempt does not wait for a worker that is gone.
  for (let attempt = 0; attempt < 2; attempt++) {
    await expect(background.run("nonsense", 1)).rejects.toThrow("the background thread failed");
  }
  await background.close();
});

test("if the worker dies, its jobs fail, and the next job gets a new one", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-background-"));
  try {
    const script = join(directory, "worker.ts");
    writeFileSync(
      script,
      `self.postMessage({ kind: "ready" });
       self.onmessage = ({ data: { id, job } }) => {
         if (job === "die") throw new Error("it died");
         self.postMessage({ kind: "done", id, result: job });
       };`,
    );
    const background = bunBackground(`file://${script}`);
    expect(await background.run("live", 1)).toBe("live");
    await expect(background.run("die", 1)).rejects.toThrow("it died");
    expect(await background.run("live", 1)).toBe("live");
    await background.close();
  } finally {
    rmSync(directory, { recursive: true });
  }
});

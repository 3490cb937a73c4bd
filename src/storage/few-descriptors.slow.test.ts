/** A store in a real process that may open few files. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const directory = mkdtempSync(join(tmpdir(), "flotilla-descriptors-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const HEAD = `
  const { open } = await import(${JSON.stringify(new URL("./open.ts", import.meta.url).href)});
  const { openSync, closeSync } = await import("node:fs");
  const bytes = (text) => Buffer.from(text);
  const key = (n) => bytes("key " + String(n).padStart(6, "0"));
  const failures = [];
  const options = {
    memtableBytes: 4096,
    tableBytes: 4096,
    walFileBytes: 16384,
    level1Bytes: 65536,
    retryMs: 10,
    onFatal: (error) => failures.push(error.message),
  };
  const store = await open(process.argv[1], options);
  /** Opens what the process may open, as a program that leaks files. */
  const openAll = () => {
    const opened = [];
    try {
      for (;;) opened.push(openSync("/dev/null", "r"));
    } catch (error) {
      if (error.code !== "EMFILE") throw error;
      return opened;
    }
  };
`;

const FULL_OF_TABLES = `
  ${HEAD}
  const written = new Map();
  const write = async (round) => {
    for (let n = 0; n < 3000; n += 20) {
      const batch = [];
      for (let i = n; i < n + 20; i++) {
        written.set(i, round + " of " + i + " ".repeat(200));
        batch.push(store.put(key(i), bytes(written.get(i))));
      }
      await Promise.all(batch);
    }
  };
  const check = async () => {
    for (const [n, value] of written) if (Buffer.from(await store.get(key(n))).toString() !== value) failures.push("key " + n);
  };
  await write("first");
  await store.flush();
  await check();
  const { tables } = store.stats();
  const own = openAll();
  await write("second");
  await check();
  await store.flush();
  await check();
  for (const fd of own) closeSync(fd);
  await store.close();
  console.log(JSON.stringify({ tables, own: own.length, failures }));
`;

/** Nothing is cached yet that the store could close, and its background thread does not run. */
const NOTHING_TO_CLOSE = `
  ${HEAD}
  const own = openAll();
  const refused = await store.put(key(1), bytes("1")).then(() => "written", (error) => error.code);
  for (const fd of own.splice(4)) closeSync(fd);
  while (store.stats().readOnly) await new Promise((resolve) => setTimeout(resolve, 10));
  await store.put(key(2), bytes("2"));
  own.push(...openAll());
  const flushed = store.flush();
  while (!store.stats().readOnly) await new Promise((resolve) => setTimeout(resolve, 10));
  for (const fd of own) closeSync(fd);
  await flushed;
  const found = Buffer.from(await store.get(key(2))).toString();
  await store.close();
  console.log(JSON.stringify({ refused, found, failures }));
`;

function run(script: string, name: string): Record<string, unknown> {
  const limited = ["sh", "-c", 'ulimit -n 100; exec "$@"', "sh"];
  const child = Bun.spawnSync([...limited, process.execPath, "-e", script, join(directory, name)]);
  const out = child.stdout.toString();
  expect([child.exitCode, out === "" ? child.stderr.toString() : ""]).toEqual([0, ""]);
  return JSON.parse(out);
}

test("a store with more tables than the process may open works, also when the program opens all it can", () => {
  const { tables, own, failures } = run(FULL_OF_TABLES, "tables");
  expect(tables).toBeGreaterThan(100);
  expect(own).toBeGreaterThan(5);
  expect(failures).toEqual([]);
});

test("a store that can open nothing refuses writes, keeps what it has, and goes on later", () => {
  expect(run(NOTHING_TO_CLOSE, "nothing")).toEqual({ refused: "READ_ONLY", found: "2", failures: [] });
});

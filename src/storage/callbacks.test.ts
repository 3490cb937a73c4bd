import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { utf8 } from "../lib/bytes.ts";
import { open } from "./open.ts";

test("methods with one key work as callbacks, which also receive an index", async () => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-engine-"));
  const store = await open(directory);
  const keys = ["a", "b"].map(utf8);
  for (const key of keys) await store.put(key, key, { sync: "1" as never });
  expect(keys.map<unknown>(store.getSync as never, store)).toEqual(keys);
  await Promise.all(keys.map(store.delete as never, store));
  expect([...store.scanSync()]).toEqual([]);
  await store.close();
  rmSync(directory, { recursive: true });
});

import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { utf8 } from "../lib/bytes.ts";
import { open, type Store } from "./open.ts";
import { checkDirectory } from "./store-arguments.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-store-arguments-"));
const store = await open(directory);
const key = utf8("key");
afterAll(async () => {
  await store.close();
  rmSync(directory, { recursive: true });
});

test.each<[keyof Store, string, unknown[]]>([
  ["scan", "range must be an object, found string", ["user:"]],
  ["scanSync", "range must be an object, found Uint8Array", [key]],
  ["iterate", 'reverse must be a boolean, found string "yes"', [{ reverse: "yes" }]],
  ["put", "options must be an object, found number", [key, key, 1000]],
  ["delete", "options must be an object, found Uint8Array", [key, key]],
  ["getSync", "options must be an object, found function", [key, () => undefined]],
  ["compact", "span must be an object, found Uint8Array", [key, key]],
  ["batch", "batch takes no operations", [[{ type: "put", key, value: key }]]],
  ["advanceTime", "a time must be a number of milliseconds, found undefined", []],
  ["put", 'unknown option "ttlMs"; did you mean expiresAt?', [key, key, { ttlMs: 1000 }]],
  ["put", "sync: true needs the log", [key, key, { sync: true, wal: false }]],
  ["scanSync", 'unknown option "start"; did you mean gte?', [{ start: key }]],
  ["checkpoint", "directory must be a string, found undefined", []],
])("%s throws: %s", (method, message, args) => {
  expect(() => Reflect.apply(store[method], store, args)).toThrow(message);
  expect(store.getSync(key)).toBeUndefined();
});

test("a directory is a string that is not empty", async () => {
  await expect(open({ path: directory } as never)).rejects.toThrow(
    "directory must be a string, found object",
  );
  expect(() => checkDirectory("", "open")).toThrow("directory must not be empty");
});

test("values expire by the system clock", async () => {
  const [past, future] = [utf8("time:past"), utf8("time:future")];
  await store.put(past, key, { expiresAt: Date.now() - 1 });
  await store.put(future, key, { expiresAt: Date.now() + 3_600_000 });
  expect(await store.get(past)).toBeUndefined();
  expect([...store.scanSync({ prefix: utf8("time:") })]).toEqual([[future, key]]);
});

test("values expire by the caller's clock, also after it was set back", async () => {
  let now = 100;
  await using own = await open(join(directory, "own-clock"), { clock: () => now });
  await own.put(key, key, { expiresAt: 101 });
  await own.compact();
  expect(own.getSync(key)).toEqual(key);
  now = 101;
  expect(own.getSync(key)).toBeUndefined();
  now = 50;
  await own.put(key, key, { expiresAt: 60 });
  expect(own.getSync(key)).toEqual(key);
  own.advanceTime(60);
  expect(own.getSync(key)).toBeUndefined();
});

test("only the owner can read a store and its checkpoint", async () => {
  const parent = join(directory, "private");
  await using own = await open(join(parent, "store"));
  await own.put(key, key);
  await own.checkpoint(join(parent, "copy"));
  const names = readdirSync(parent, { recursive: true, encoding: "utf8" });
  expect(names.filter((name) => name.endsWith(".table"))).toHaveLength(2);
  expect(names.filter((name) => (statSync(join(parent, name)).mode & 0o077) !== 0)).toEqual([]);
});

test("the caller owns the value of getSync", async () => {
  const own = utf8("own");
  await store.put(own, utf8("value"));
  store.getSync(own)!.fill(0);
  expect(store.getSync(own)).toEqual(utf8("value"));
});

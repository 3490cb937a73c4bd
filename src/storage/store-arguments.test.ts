import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { recordedWarnings } from "../../test/support/warnings.ts";
import { utf8 } from "../lib/bytes.ts";
import { open, type Store } from "./open.ts";
import { checkDirectory } from "./store-arguments.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-store-arguments-"));
const store = await open(directory);
const warnings = recordedWarnings();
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

test("an unknown option causes one warning that names the right one", async () => {
  for (const name of ["a", "b"]) await store.put(utf8(name), key, { ttlMs: 1000 } as never);
  expect([...store.scanSync({ start: key } as never)]).toHaveLength(2);
  expect(warnings()).toEqual([
    'Store.put: unknown option "ttlMs"; did you mean expiresAt?',
    'Store.scan: unknown option "start"; did you mean gte?',
  ]);
});

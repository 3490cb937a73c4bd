import { expect, test } from "bun:test";
import { decodeObject, encodeObject } from "../../protocol/cbor-object.ts";
import { parseDefinition } from "./definition.ts";
import { decodeTask, encodeTask } from "./tasks.ts";

const DEFINITION = parseDefinition(["SCHEMA", "t", "TEXT"]);

test("a task begins with its grammar", () => {
  const task = encodeTask("search", ["*"]);
  expect(decodeObject(task)).toEqual(["2", "search", "*"]);
  expect(decodeTask(task, DEFINITION)?.kind).toBe("search");
});

test("a task without the grammar is not understood", () => {
  expect(decodeTask(new Uint8Array(encodeObject(["search", "*"])), DEFINITION)).toBeUndefined();
});

import { expect, test } from "bun:test";
import { decodeObject, encodeObject } from "../../../protocol/cbor-object.ts";
import type { FunctionChange } from "../../../protocol/client/function-libraries.ts";
import { NO_METADATA } from "./cluster-metadata.ts";
import {
  decodeSystemCommand,
  dumpMetadata,
  encodeSystemCommand,
  restoreMetadata,
  storedMetadataSchema,
} from "./system-encoding.ts";
import { applied } from "./system-machine.ts";

const EMPTY = { ...NO_METADATA, clusterId: "c", settings: { shards: 1, replicas: 1, virtualNodes: 1 } };
const libraries = [
  { name: "lib", code: "\xff\0", functions: [{ name: "f", description: "d", flags: ["no-writes"] }] },
];
const command = (change: FunctionChange) => ({ kind: "changeFunctions", change }) as const;
const LOAD = command({ token: "1", action: "load", libraries });

test("a snapshot keeps the libraries, and still ignores a repeated change", () => {
  const loaded = applied(EMPTY, decodeSystemCommand(encodeSystemCommand(LOAD)));
  const restored = restoreMetadata(
    storedMetadataSchema(decodeObject(encodeObject(dumpMetadata(loaded))), "metadata"),
  );
  expect(restored.functions.libraries).toEqual(libraries);
  const flushed = applied(restored, command({ token: "2", action: "flush", libraries: [] }));
  expect(applied(flushed, LOAD).functions.libraries).toEqual([]);
});

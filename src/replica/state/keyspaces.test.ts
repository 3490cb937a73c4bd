import { expect, test } from "bun:test";
import { keyspaceId } from "../../../protocol/ids.ts";
import { KEYSPACES_MAX } from "../../../protocol/limits.ts";
import { KeyspaceGate } from "./keyspace-gate.ts";
import {
  afterCommand,
  faultOfKeyspace,
  type KeyspaceMetadata,
  keepCommand,
  NO_KEYSPACES,
} from "./keyspaces.ts";

const create = (metadata: KeyspaceMetadata, name: string) =>
  afterCommand(metadata, { kind: "createKeyspace", name, token: 1 }, false);
const drop = (metadata: KeyspaceMetadata, id: number) =>
  afterCommand(metadata, { kind: "dropKeyspace", id: keyspaceId(id) }, false);
const rows = ({ live }: KeyspaceMetadata) => live.map(({ id, name }) => `${id} ${name}`);

test("a name can be used again, a number cannot", () => {
  let metadata = create(create(NO_KEYSPACES, "a"), "b");
  expect(rows(metadata)).toEqual(["1 a", "2 b"]);
  metadata = drop(metadata, 1);
  expect([rows(metadata), metadata.drops]).toEqual([["2 b"], 1]);
  metadata = create(metadata, "a");
  expect(rows(metadata)).toEqual(["2 b", "3 a"]);
  expect(metadata.version).toBe(4);
  expect(rows(create(drop(metadata, 3), "a"))).toEqual(["2 b", "4 a"]);
});

test("an impossible command has no effect", () => {
  const metadata = create(NO_KEYSPACES, "a");
  expect(create(metadata, "a")).toBe(metadata);
  expect(drop(metadata, 2)).toBe(metadata);
  for (const name of ["default", "0", "00", "", "-a", "a b", "x".repeat(65)])
    expect(create(metadata, name)).toBe(metadata);
  expect(faultOfKeyspace(metadata, "3")).toBeUndefined();
  let full = NO_KEYSPACES;
  for (let i = 0; i < KEYSPACES_MAX; i++) full = create(full, `k${i}`);
  expect(faultOfKeyspace(full, "more")).toBe(
    `a cluster can have ${KEYSPACES_MAX} keyspaces, and all exist already`,
  );
});

test("a shard refuses writes to the keyspaces that its log reports as dropped", () => {
  const gate = new KeyspaceGate();
  const id = keyspaceId;
  expect([1, 2, 99].map((number) => gate.validate(id(number)) === undefined)).toEqual([true, true, true]);
  let metadata = ["a", "b", "c", "d"].reduce(create, NO_KEYSPACES);
  metadata = drop(metadata, 2);
  expect(gate.keep(keepCommand(metadata))).toEqual([[id(2), id(2)]]);
  expect([1, 2, 3, 4, 5].map((number) => gate.validate(id(number)) === undefined)).toEqual([
    true,
    false,
    true,
    true,
    true,
  ]);
  const old = keepCommand(metadata);
  metadata = drop(drop(drop(metadata, 1), 3), 4);
  const again = new KeyspaceGate();
  again.restore(gate.dump());
  expect(again.keep(keepCommand(metadata))).toEqual([[id(1), id(4)]]);
  // An older command has no effect.
  expect(again.keep(old)).toEqual([]);
  expect([1, 2, 3, 4, 5].map((number) => again.validate(id(number)) === undefined)).toEqual([
    false,
    false,
    false,
    false,
    true,
  ]);
});

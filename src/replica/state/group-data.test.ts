/** Applies edits to the real engine, which changes values in place. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import type { Mutation } from "../../../protocol/log/mutations.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { openQuietStore } from "../../../test/support/storage/quiet-store.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import type { DurableEngine } from "../../storage/engine.ts";
import { ApplyBuffer } from "./apply-buffer.ts";
import { EngineKeys } from "./engine-keys.ts";
import { GroupData } from "./group-data.ts";

const SHARD = shardId(0);
const KEY = utf8("k");
const ON_KEY = { shard: SHARD, keyspace: undefined, key: KEY, event: "", indexedDeadline: 0 };
const ON_PAGE = { shard: SHARD, keyspace: undefined, id: 2, page: 0 };
const LARGE = "x".repeat(100_000);

const keys = new EngineKeys();
let engine: DurableEngine;
let buffer: ApplyBuffer;
let data: GroupData;
beforeEach(async () => {
  engine = await openQuietStore();
  buffer = new ApplyBuffer(engine);
  data = new GroupData(shardRange(SHARD), keys, buffer, "");
  data.revision = 1;
});
afterEach(() => engine.close());

/** Applies each mutation at a new revision. Returns the work that they have reported. */
function apply(...mutations: readonly Mutation[]): number {
  let work = 0;
  for (const mutation of mutations) {
    data.revision++;
    data.apply(mutation, (count) => {
      work += count;
    });
  }
  return work;
}

function put(text: string): Mutation {
  return { ...ON_KEY, kind: "put", value: utf8(text), deadline: 0, isCollection: false };
}

function splice(offset: number, length: number, text: string): Mutation {
  return { ...ON_KEY, kind: "splice", offset, length, value: utf8(text) };
}

function putPage(text: string): Mutation {
  return { ...ON_PAGE, kind: "putPage", value: utf8(text) };
}

function editPage(offset: number, length: number, text: string): Mutation {
  return { ...ON_PAGE, kind: "editPage", splices: [{ offset, length, value: utf8(text) }] };
}

function storedTexts(): string[] {
  const texts: string[] = [];
  for (const rows = engine.iterate({}); rows.next(); ) texts.push(fromUtf8(rows.value));
  return texts;
}

test("puts and edits take effect in the order of the log", () => {
  apply(put("old"), putPage("old"));
  buffer.commit();
  apply(put("a"), splice(1, 0, "b"), putPage("c"), editPage(1, 0, "d"));
  buffer.commit();
  expect(storedTexts()).toEqual(["ab", "cd"]);
  apply(splice(0, 1, "x"), put("e"), editPage(0, 1, "x"), putPage("f"));
  buffer.commit();
  expect(storedTexts()).toEqual(["e", "f"]);
});

test("a snapshot keeps the key and the page that an edit changes", () => {
  apply(put("o"), splice(1, 0, "ld"), putPage("o"), editPage(1, 0, "ld"));
  using snapshot = data.snapshot();
  apply(splice(0, 3, "new"), editPage(0, 3, "new"));
  const texts = [snapshot, undefined].flatMap((at) => [
    fromUtf8(data.get(SHARD, undefined, KEY, at)!.value),
    fromUtf8(data.getPage(SHARD, undefined, 2, 0, at)),
  ]);
  expect(texts).toEqual(["old", "old", "new", "new"]);
});

test("each edit gives the key its revision, and a splice keeps the deadline", () => {
  apply(put("a"));
  data.revision = 0xff_fe;
  for (const edit of [{ ...ON_KEY, kind: "setDeadline", deadline: 9 } as const, splice(0, 1, "b")]) {
    apply(edit);
    expect(data.get(SHARD, undefined, KEY)).toMatchObject({ revision: data.revision, expiresAt: 9 });
  }
});

test.each(["small", LARGE.slice(40_000), LARGE].map((text) => [text.length, text] as const))(
  "the counter follows the edits of a string of %d bytes",
  (length, text) => {
    const counter = data.counters.keep(SHARD, undefined).restore();
    apply(put(text), splice(length, 0, LARGE), splice(0, 3, ""));
    apply({ ...ON_KEY, kind: "setDeadline", deadline: 9 });
    expect(counter).toMatchObject({ keys: 1, expiring: 1, bytes: KEY.length + length + LARGE.length - 3 });
  },
);

test.each([
  ["a page", putPage(LARGE), editPage],
  ["a small string", put(LARGE.slice(50_000)), splice],
])("an edit of %s reports the bytes that it moves as work", (_, first, edit) => {
  apply(first, edit(0, 0, "a"));
  expect(apply(edit(0, 1, "b"))).toBe(0);
  expect(apply(edit(0, 1, ""))).toBeWithin(12, 25);
});

test("each entry that edits a value counts a share of the value toward the next seal", () => {
  apply(put("x".repeat(30_000)));
  for (let entry = 0; entry < 2; entry++) {
    data.beginEntry(0);
    apply(splice(0, 1, "a"), splice(1, 1, "b"), splice(2, 1, "c"));
  }
  expect(buffer.absorbedBytes).toBeWithin(19_000, 20_000);
  data.beforeSeal();
  expect(buffer.absorbedBytes).toBe(0);
});

import { afterEach, describe, expect, spyOn, test } from "bun:test";
import { keyspaceId, shardId } from "../../../../protocol/ids.ts";
import type { Mutation, Splice } from "../../../../protocol/log/mutations.ts";
import { problemOfChunks } from "../../../../test/sim/checks/stored-chunks.ts";
import { laggingLeader } from "../../../../test/support/replica/lagging-leader.ts";
import { testSeed } from "../../../../test/support/seed.ts";
import { openQuietStore } from "../../../../test/support/storage/quiet-store.ts";
import { workMeter } from "../../../../test/support/work-meters.ts";
import { ShardHash } from "../../../cluster/damage/shard-hash.ts";
import { emptyHeader, encodeMetadata, typeOf } from "../../../data/collection-header.ts";
import { editDocument, openDocument, writeDocument } from "../../../data/json/document.ts";
import { removing, replacing } from "../../../data/json/splices.ts";
import type { KeyEntry, Transaction } from "../../../data/transaction.ts";
import { lengthOf, partOf } from "../../../data/value-parts.ts";
import { bytesOfName, equalBytes, nameOfBytes } from "../../../lib/bytes.ts";
import { type Random, seededRandom } from "../../../lib/prng.ts";
import type { DurableEngine, Snapshot } from "../../../storage/engine.ts";
import { corrupt } from "../../../storage/storage-error.ts";
import { foundKey } from "../../locks/locked-data.ts";
import { GroupSpace } from "../../snapshot/group-space.ts";
import { Overlay } from "../../write/overlay.ts";
import { FULL_EDITED_BYTES } from "../../write/write-sizes.ts";
import { ApplyBuffer } from "../apply-buffer.ts";
import {
  chunkKeyOf,
  DATA_PREFIX_BYTES,
  directoryKeyOf,
  EngineKeys,
  partsOf,
  SECTIONS,
} from "../engine-keys.ts";
import { KeyValueMachine } from "../key-value-machine.ts";
import { chunksIn } from "./chunk-format.ts";

const SEED = testSeed("chunks.test.ts");
const SHARD = shardId(1);
const SHARDS = { first: shardId(0), end: shardId(2) };
const CHUNK_BYTES = 8;
const DAMAGE = corrupt("table", 0, "a wrong checksum");
/** One key is a prefix of others, and one looks like the key of a chunk. */
const NAMES = ["", "a", "ab", "a\0\0\0\0\0\0"];
const HEADERS = {
  string: "",
  json: nameOfBytes(encodeMetadata(emptyHeader("json"), new Uint8Array(0))),
  list: nameOfBytes(encodeMetadata(emptyHeader("list"), new Uint8Array(0))),
};
const ON_KEY = { shard: SHARD, keyspace: undefined, key: bytesOfName("k"), event: "", indexedDeadline: 0 };

interface Value {
  readonly type: keyof typeof HEADERS;
  readonly text: string;
  readonly deadline: number;
}

const engines: DurableEngine[] = [];
afterEach(() => Promise.all(engines.splice(0).map((engine) => engine.close())));

class TestReplica {
  readonly keys = new EngineKeys();
  readonly engine: DurableEngine;
  buffer!: ApplyBuffer;
  machine!: KeyValueMachine;
  isAllowed = true;
  readonly #chunkBytes: number | undefined;

  static async open(chunkBytes?: number): Promise<TestReplica> {
    engines.push(await openQuietStore());
    return new TestReplica(engines.at(-1)!, chunkBytes);
  }

  constructor(engine: DurableEngine, chunkBytes: number | undefined) {
    this.engine = engine;
    this.#chunkBytes = chunkBytes;
    this.#start();
  }

  get data() {
    return this.machine.data;
  }

  apply(...mutations: readonly Mutation[]): void {
    this.data.revision++;
    for (const mutation of mutations) this.data.apply(mutation);
  }

  /** Keeps only the tables and the dump. */
  async restart(): Promise<void> {
    this.machine.beforeSeal();
    await this.engine.flush();
    const dump = this.machine.dump();
    this.#start();
    this.machine.restore(dump);
  }

  /** Replaces the data, as a Raft snapshot does. */
  install(sender: TestReplica): void {
    this.buffer.commit();
    const from = new GroupSpace(sender.data, sender.engine, sender.keys);
    const space = new GroupSpace(this.data, this.engine, this.keys);
    const writer = space.receive(() => {});
    using snapshot = from.snapshot();
    for (const [shard, rows] of from.iterate(snapshot, 0).entries())
      while (rows.next()) writer.add(shardId(shard), rows.key.subarray(DATA_PREFIX_BYTES), rows);
    expect(writer.finish()).toBeUndefined();
    space.switchBank();
    this.machine.restore(sender.machine.dump());
    space.clearInactive();
  }

  digest(): bigint | undefined {
    const hash = new ShardHash(this.engine, this.data, SHARD);
    for (const _ of hash.advance(Number.POSITIVE_INFINITY));
    hash.close();
    return hash.digest;
  }

  problem(): string | undefined {
    this.buffer.commit();
    return problemOfChunks(this.engine, {}, this.data.withChunks);
  }

  rowsIn(section: number): Uint8Array[] {
    this.buffer.commit();
    const [gte, lt] = this.keys.keyspaceSpan(SHARD, undefined, section as typeof SECTIONS.chunks);
    const values = [];
    for (const rows = this.engine.iterate({ gte, lt }); rows.next(); ) values.push(rows.value.slice());
    return values;
  }

  #start(): void {
    this.buffer = new ApplyBuffer(this.engine, 1000, this.#chunkBytes);
    this.buffer.chunks.isAllowed = () => this.isAllowed;
    this.machine = KeyValueMachine.create(SHARDS, this.buffer, this.keys);
  }
}

function randomText(random: Random): string {
  const length = random.below(2 ** random.below(13));
  return nameOfBytes(Uint8Array.from({ length }, () => (random.below(2) === 0 ? 0xff : random.below(256))));
}

/** It may overwrite, append, pad, insert or remove, but spares the header of a collection. */
function randomSplice(random: Random, { type, text }: Value): Splice {
  const value = bytesOfName(randomText(random));
  const header = HEADERS[type].length;
  const offset = [text.length, text.length + random.below(600)][random.below(6)];
  const length = [value.length, value.length, 0][random.below(4)] ?? random.below(2 ** random.below(13));
  return { offset: offset ?? header + random.below(text.length - header + 1), length, value };
}

function spliced(old: Value, { offset, length, value }: Splice): Value {
  const text = old.text.padEnd(offset, "\0");
  return { ...old, text: text.slice(0, offset) + nameOfBytes(value) + text.slice(offset + length) };
}

function put(length: number): Mutation {
  return { ...ON_KEY, kind: "put", value: new Uint8Array(length), deadline: 0, isCollection: false };
}

function expectEntry(random: Random, entry: KeyEntry | undefined, expected: Value | undefined): void {
  expect(entry && [typeOf(entry), lengthOf(entry), entry.expiresAt]).toEqual(
    expected && [expected.type, expected.text.length, expected.deadline],
  );
  if (entry === undefined || expected === undefined) return;
  const start = random.below(expected.text.length + 5);
  const end = start + random.below(2 ** random.below(10));
  expect(nameOfBytes(partOf(entry, start, end))).toBe(expected.text.slice(start, end));
  if (random.below(3) === 0) expect(nameOfBytes(entry.value)).toBe(expected.text);
}

test.each([undefined, keyspaceId(300)])(
  "in the keyspace %p, replicas with different layouts match a model, and leave no chunk behind",
  async (keyspace) => {
    const random = seededRandom(SEED, keyspace);
    const replicas = [await TestReplica.open(CHUNK_BYTES), await TestReplica.open(3 * CHUNK_BYTES)];
    const model = new Map<string, Value>();
    const place = { shard: SHARD, keyspace };

    const nextMutation = (name: string): Mutation => {
      const old = model.get(name);
      const onKey = { ...ON_KEY, keyspace, key: bytesOfName(name), indexedDeadline: old?.deadline ?? 0 };
      const deadline = random.below(2) * (1 + random.below(100));
      const choice = random.below(40);
      if (old === undefined || choice < 6) {
        const type = (["json", "json", "list"] as const)[random.below(6)] ?? "string";
        const text = HEADERS[type] + randomText(random);
        model.set(name, { type, text, deadline });
        return { ...onKey, kind: "put", value: bytesOfName(text), deadline, isCollection: type !== "string" };
      }
      if (choice < 32) {
        const splice = randomSplice(random, old);
        model.set(name, spliced(old, splice));
        return { ...onKey, kind: "splice", ...splice };
      }
      if (choice < 37) {
        model.set(name, { ...old, deadline });
        return { ...onKey, kind: "setDeadline", deadline };
      }
      if (choice < 39) model.delete(name);
      else model.clear();
      return choice < 39 ? { ...onKey, kind: "delete" } : { ...place, kind: "clear" };
    };

    const expectAll = ({ data }: TestReplica, expected: typeof model, snapshot?: Snapshot): void => {
      const found = new Map<string, unknown>();
      const rows = data.iterate(SHARD, keyspace, new Uint8Array(0), undefined, 0, 1000, snapshot);
      while (rows.next()) {
        const { key } = partsOf(rows.key);
        const text = nameOfBytes(rows.valueBytes.subarray(rows.valueStart, rows.valueEnd));
        found.set(nameOfBytes(key), { type: typeOf(rows), text, deadline: rows.expiresAt });
        expectEntry(random, data.get(SHARD, keyspace, key, snapshot), expected.get(nameOfBytes(key)));
      }
      expect(found).toEqual(expected);
    };

    let kept: { readonly snapshot: Snapshot; readonly model: typeof model } | undefined;
    let name = NAMES[0]!;
    for (let step = 0; step < 600; step++) {
      if (random.below(3) === 0) name = NAMES[random.below(NAMES.length)]!;
      const mutations = Array.from({ length: 1 + random.below(2) }, () => nextMutation(name));
      for (const replica of replicas) replica.apply(...mutations);
      const at = random.below(2);
      const replica = replicas[at]!;
      const event = random.below(60);
      if (at === 0 && event >= 3 && event < 6) {
        // The snapshot does not outlast a restart, or the bank of its data.
        kept?.snapshot.release();
        kept = undefined;
      }
      if (event < 3) replica.isAllowed = event > 0;
      else if (event === 3) await replica.restart();
      else if (event < 6) {
        // Each replica first joins a value that the snapshot then replaces.
        replica.data.get(SHARD, keyspace, bytesOfName(name))?.value;
        replicas[1 - at]!.apply(nextMutation(name));
        replica.install(replicas[1 - at]!);
      } else if (event < 9) {
        if (kept !== undefined) expectAll(replicas[0]!, kept.model, kept.snapshot);
        kept?.snapshot.release();
        kept = { snapshot: replicas[0]!.data.snapshot(), model: new Map(model) };
      } else if (event < 15) {
        expectAll(replica, model);
        expect(replicas[0]!.digest()).toBe(replicas[1]!.digest()!);
        expect(replica.problem()).toBeUndefined();
        const counter = replica.data.counters.use(SHARD, keyspace);
        while (!counter.count({ entries: 100 }));
        expect(counter.bytes).toBe(
          model.entries().reduce((sum, [key, { text }]) => sum + key.length + text.length, 0),
        );
      }
      for (const { data } of replicas)
        expectEntry(random, data.get(SHARD, keyspace, bytesOfName(name)), model.get(name));
    }
    kept?.snapshot.release();
  },
);

test("a leader reads its pending edits of chunked values, while apply lags and some roll back", () => {
  const random = seededRandom(SEED);
  const { run, apply } = laggingLeader(workMeter(), undefined, CHUNK_BYTES);
  const key = bytesOfName("k");
  let saved: Value = { type: "string", text: "", deadline: 0 };
  for (let step = 0; step < 1500; step++) {
    const response = run((transaction) => {
      let value = saved;
      transaction.savepoint();
      if (step % 100 === 0) {
        value = { type: "string", text: "x".repeat(3000), deadline: 0 };
        transaction.put(key, bytesOfName(value.text), 0, "set");
      } else if (random.below(4) === 0) {
        value = { ...value, deadline: 5000 + step };
        transaction.setDeadline(key, value.deadline, "expire");
      } else {
        const splice = randomSplice(random, value);
        value = spliced(value, splice);
        transaction.splice(key, splice.offset, splice.length, splice.value, "setrange");
      }
      expectEntry(random, transaction.get(key), value);
      if (step > 0 && random.below(8) === 0) transaction.rollBack();
      else saved = value;
    });
    expect(response).not.toHaveProperty("error");
    if (random.below(2) === 0) apply(random.below(6));
  }
});

test("a new deadline of a chunked value does not fill its pipeline", () => {
  const { run, apply } = laggingLeader();
  const keys = Array.from({ length: 17 }, (_, n) => Uint8Array.of(n));
  for (const key of keys) run((transaction) => transaction.put(key, new Uint8Array(2 ** 20), 0, "set"));
  apply();
  let isFull: boolean | undefined;
  run((transaction) => {
    for (const key of keys) {
      transaction.savepoint();
      transaction.setDeadline(key, 5000, "expire");
    }
    ({ isFull } = transaction);
  });
  expect(isFull).toBe(false);
});

test("below level 10, a replica stores whole values, and the next edit cuts them", async () => {
  const replica = await TestReplica.open();
  const append: Mutation = { ...ON_KEY, kind: "splice", offset: 100_000, length: 0, value: ON_KEY.key };
  replica.isAllowed = false;
  replica.apply(put(100_000), append);
  expect(replica.rowsIn(SECTIONS.chunks)).toEqual([]);
  expect(JSON.stringify(replica.machine.dump())).not.toContain("withChunks");
  replica.isAllowed = true;
  replica.apply({ ...ON_KEY, kind: "setDeadline", deadline: 9 });
  expect(replica.rowsIn(SECTIONS.chunks)).not.toEqual([]);
});

test("the value of an old command stays whole, because the engine expires it", async () => {
  const replica = await TestReplica.open();
  replica.data.revision = 0;
  replica.data.apply(put(100_000));
  expect(replica.rowsIn(SECTIONS.chunks)).toEqual([]);
});

test("a Raft snapshot replaces the value that was joined last", async () => {
  const replicas = [await TestReplica.open(CHUNK_BYTES), await TestReplica.open(CHUNK_BYTES)] as const;
  const lastByte = (): unknown => replicas[0].data.get(SHARD, undefined, ON_KEY.key)!.value.at(-1);
  for (const [at, replica] of replicas.entries())
    replica.apply(put(100), { ...ON_KEY, kind: "splice", offset: 99, length: 1, value: Uint8Array.of(at) });
  expect(lastByte()).toBe(0);
  // Two snapshots lead back to the same bank.
  for (let n = 0; n < 2; n++) replicas[0].install(replicas[1]);
  expect(lastByte()).toBe(1);
});

test("both groups of a split delete the chunks of their values", async () => {
  const replica = await TestReplica.open();
  replica.apply(put(100_000), { ...put(100_000), shard: SHARDS.first });
  const upper = replica.machine.splitOff(SHARD);
  upper.data.apply(put(1));
  replica.apply({ ...put(1), shard: SHARDS.first });
  expect(replica.problem()).toBeUndefined();
});

test("chunks that have shrunk merge with their neighbors", async () => {
  const replica = await TestReplica.open(CHUNK_BYTES);
  const remove = (offset: number): Mutation => ({
    ...ON_KEY,
    kind: "splice",
    offset,
    length: 1,
    value: new Uint8Array(0),
  });
  replica.apply(put(1600));
  for (let kept = 1; kept <= 100; kept++) for (let n = 0; n < 15; n++) replica.apply(remove(kept));
  expect(chunksIn(replica.rowsIn(SECTIONS.directories)[0]!).length).toBeLessThanOrEqual(
    100 / (CHUNK_BYTES / 2),
  );
});

test("a damaged directory does not keep a replica from replacing the value", async () => {
  const replica = await TestReplica.open();
  replica.apply(put(100_000));
  {
    using _ = spyOn(replica.engine, "getEntry").mockImplementation(() => {
      throw DAMAGE;
    });
    replica.apply(put(200_000), put(1));
  }
  expect(replica.data.get(SHARD, undefined, ON_KEY.key)!.value).toHaveLength(1);
});

test("a leader refuses a splice of a damaged chunk, which it could not apply", () => {
  const { run, apply, engine, machine } = laggingLeader();
  run((transaction) => transaction.put(ON_KEY.key, new Uint8Array(100_000), 0, "set"));
  apply();
  const getEntry = engine.getEntry.bind(engine);
  using _ = spyOn(engine, "getEntry").mockImplementation((key) => {
    if (key[DATA_PREFIX_BYTES] === SECTIONS.chunks) throw DAMAGE;
    return getEntry(key);
  });
  const response = run((transaction) => transaction.splice(ON_KEY.key, 100_000, 0, ON_KEY.key, "append"));
  expect(response).toHaveProperty("error");
  apply();
  expect(lengthOf(machine.data.get(SHARD, undefined, ON_KEY.key)!)).toBe(100_000);
});

/** A leader with a document in ten chunks of 64 KiB, whose text is cached. */
function documentLeader() {
  const leader = laggingLeader();
  const { run, apply, engine, machine } = leader;
  const { key } = ON_KEY;
  const edit = (each: Splice) =>
    run((transaction) => editDocument(transaction, key, openDocument(transaction, key)!, [each], "json.set"));
  const text = bytesOfName(`"${"x".repeat(10 * 65_536 - 5)}"`);
  run((transaction) => writeDocument(transaction, key, text, 0, "json.set"));
  apply();
  edit(overwriting(1));
  apply();
  machine.data.get(SHARD, undefined, key)!.value;
  const directoryKey = directoryKeyOf(machine.data.engineKey(SHARD, undefined, key));
  const damage = (chunk: number) => {
    const { number } = chunksIn(engine.getEntry(directoryKey)!.value)[chunk]!;
    const getEntry = engine.getEntry.bind(engine);
    return spyOn(engine, "getEntry").mockImplementation((read) => {
      if (equalBytes(read, chunkKeyOf(directoryKey, number))) throw DAMAGE;
      return getEntry(read);
    });
  };
  return { ...leader, edit, damage };
}

function overwriting(offset: number): Splice {
  return replacing(offset, offset + 1, bytesOfName("y"));
}

const INSERTION = replacing(5, 5, bytesOfName("y".repeat(200_000)));

test.each([
  ["its chunk", [], overwriting(100_000), 1],
  ["the neighbor with which its chunk would merge", [], removing(65_600, 131_000), 2],
  ["one of all chunks", [], removing(1, 10 * 65_536 - 4), 5],
  ["its chunk, behind pending edits,", [overwriting(5), overwriting(6)], overwriting(350_000), 5],
  ["the chunk that a pending insertion has moved", [INSERTION], overwriting(550_000), 5],
  ["the chunk that a pending removal has moved", [removing(5, 200_005)], overwriting(150_000), 5],
])("a leader refuses an edit of a cached document if %s is damaged", (_name, pending, splice, damaged) => {
  const { edit, apply, damage } = documentLeader();
  using _ = damage(damaged);
  for (const each of pending) edit(each);
  expect(edit(splice)).toHaveProperty("error");
  expect(apply).not.toThrow();
});

test("a leader gives the coordinator no cached document with a damaged chunk", () => {
  const { damage, machine } = documentLeader();
  using _ = damage(5);
  const overlay = new Overlay(machine.data);
  const need = { kind: "key", shard: SHARD, keyspace: undefined, key: ON_KEY.key, tokens: [] } as const;
  expect(() => foundKey(overlay, need, overlay.get(SHARD, undefined, need.key), [])).toThrow(DAMAGE);
});

describe("a leader that reads long strings behind pending edits", () => {
  const KEYS = [..."abcd"].map(bytesOfName);
  const LENGTH = FULL_EDITED_BYTES / KEYS.length;
  const readBehind = (edit: (transaction: Transaction, key: Uint8Array) => void) => {
    const { run, apply, executor } = laggingLeader();
    for (const key of KEYS) run((transaction) => transaction.put(key, new Uint8Array(LENGTH), 0, "set"));
    apply();
    for (const key of KEYS) run((transaction) => edit(transaction, key));
    const before = executor.pendingBytes;
    let isFull: boolean | undefined;
    run((transaction) => {
      for (const key of KEYS) expect(transaction.get(key)!.value).toHaveLength(LENGTH);
      isFull = transaction.isFull;
    });
    return { isFull, bytes: executor.pendingBytes - before };
  };

  test("counts its copies as pending memory", () => {
    const { isFull, bytes } = readBehind((each, key) => each.splice(key, 0, 1, Uint8Array.of(1), "setbit"));
    expect(bytes).toBeGreaterThanOrEqual(FULL_EDITED_BYTES);
    expect(isFull).toBe(true);
  });

  test("needs no copy for a deadline", () => {
    const { isFull, bytes } = readBehind((each, key) => each.setDeadline(key, 2 ** 50, "expire"));
    expect(bytes).toBeLessThan(1000);
    expect(isFull).toBe(false);
  });
});

test("samples for eviction begin at long values in proportion to their bytes", async () => {
  const replica = await TestReplica.open();
  const random = seededRandom(SEED);
  // Zeros would be compressed.
  const value = Uint8Array.from({ length: 20_000 }, () => random.below(256));
  for (let n = 0; n < 500; n++) replica.apply({ ...put(100), key: bytesOfName(`a${n}`) } as Mutation);
  for (let n = 0; n < 20; n++) replica.apply({ ...put(0), value, key: bytesOfName(`long${n}`) } as Mutation);
  await replica.restart();
  const places = Array.from({ length: 100 }, () => replica.data.placeByBytes(SHARD, undefined, random));
  const atLong = places.filter((place) => place && nameOfBytes(partsOf(place).key).startsWith("long"));
  expect(atLong.length).toBeGreaterThan(60);
});

import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ByteWriter } from "../../protocol/cbor.ts";
import { idAt } from "../../src/data/stream/id.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { exportFile } from "../../src/migration/export/export.ts";
import { jsonLinesOutput } from "../../src/migration/export/json-lines.ts";
import type { OutputFormat } from "../../src/migration/export/output.ts";
import { importItems } from "../../src/migration/import/import.ts";
import { ImportTally } from "../../src/migration/import/import-tally.ts";
import type { KeyItem, Value } from "../../src/migration/items.ts";
import { resultOf, withFooter } from "../../src/redis/rdb/dump-payload.ts";
import { writeCount } from "../../src/redis/rdb/primitives.ts";
import { RDB_TYPE } from "../../src/redis/rdb/value.ts";
import { CollectionWriter } from "../../src/redis/rdb/value-writer.ts";
import { cli } from "../support/cli.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { testJob } from "../support/test-job.ts";

const cluster = sharedCluster({ nodes: 1, shards: 4 });
const directory = mkdtempSync(join(tmpdir(), "flotilla-refusals-"));
afterAll(() => rmSync(directory, { recursive: true }));

const run = (...args: string[]) => cli(cluster().addresses(), ...args);

function file(name: string, ...lines: unknown[]): string {
  const path = join(directory, name);
  writeFileSync(
    path,
    lines.map((line) => (typeof line === "string" ? line : JSON.stringify(line))).join("\n"),
  );
  return path;
}

test.each([
  ["import", "s3://bucket/dump.rdb"],
  ["import", "https://ada:secret@127.0.0.1/keys.csv"],
  ["export", "s3://bucket/all.jsonl"],
  ["export", "redis://:secret@127.0.0.1/all.rdb"],
])("%s explains that %s is not a file", async (command, url) => {
  const { code, errors } = await run(command, url);
  expect([code, errors]).toEqual([2, expect.stringContaining("local file")]);
  expect(errors).not.toContain("secret");
});

test("an export does not replace a pipe or a device", async () => {
  const path = join(directory, "pipe.jsonl");
  Bun.spawnSync(["mkfifo", path]);
  const { code, errors } = await run("export", path, "--replace");
  expect([code, errors, statSync(path).isFIFO()]).toEqual([1, expect.stringContaining("regular file"), true]);
});

test("only its owner can read an export, also if it replaces a file", async () => {
  const path = file("mode.jsonl", "old");
  expect((await run("export", path, "--replace")).code).toBe(0);
  expect(statSync(path).mode & 0o777).toBe(0o600);
});

test.each([1, 2000, 6000])(
  "a stream of %d entries with a wrong length is imported with a warning",
  async (length) => {
    const key = `miscounted ${length}`;
    const elements = Array.from({ length }, (_, at) => ({
      id: idAt(at + 1),
      fields: [utf8("f"), utf8("v".repeat(200))],
    }));
    const state = () => ({
      lastId: idAt(length),
      maxDeletedId: idAt(0),
      entriesAdded: length + 5,
      groups: [],
    });
    const stream = { type: "stream", elements, state } as const;
    const payload = withFooter((writer) => {
      const collection = new CollectionWriter(RDB_TYPE.streamWithCounters);
      const body = new ByteWriter();
      resultOf(collection.writeElements(body, stream));
      writer.u8(RDB_TYPE.streamWithCounters);
      writeCount(writer, collection.count);
      writer.append(body.view());
      // The length, the last id, the first id, the highest deleted id, the added entries and the groups.
      for (const number of [length + 5, length, 0, 1, 0, 0, 0, length + 5, 0]) writeCount(writer, number);
    });
    const client = await cluster().connect();
    await expect(client.command(["RESTORE", key, 0, payload])).rejects.toThrow("Bad data format");
    const job = testJob();
    const item: KeyItem = {
      kind: "key",
      keyspace: undefined,
      key: utf8(key),
      value: { type: "payload", payload },
      expiresAtMs: undefined,
    };
    await importItems(
      job,
      client,
      [[item]],
      { keyspace: "default", replaces: false, isDryRun: false },
      new ImportTally(job),
    );
    expect(job.warnings).toEqual([expect.stringContaining(`has the stored length ${length + 5}`)]);
    expect(await client.command<number>(["XLEN", key])).toBe(length);
    expect(await client.command(["XRANGE", key, "-", "+"])).toHaveLength(length);
  },
);

test("an export that may read nothing keeps the old file, and suggests a prefix", async () => {
  const client = await cluster().connect();
  await client.createKeyspace("second");
  await client.put("not for the app", "1");
  await client.setUser("app", ["on", ">secret", "~app:*", "+@all"]);
  const path = file("old.jsonl", "old");
  const login = ["--user", "app", "--password-file", file("password", "secret")];
  const { code, errors } = await run("export", path, "--replace", ...login);
  expect([code, readFileSync(path, "utf8"), errors]).toEqual([1, "old", expect.stringContaining("--prefix")]);
});

test("an export keeps a file that appears while it runs", async () => {
  const path = join(directory, "late.jsonl");
  const format: OutputFormat = (handle, job) => {
    file("late.jsonl", "other");
    return jsonLinesOutput(handle, job);
  };
  const options = { path, format, keyspace: undefined, prefix: undefined };
  const outcome = await exportFile(testJob(), await cluster().connect(), options).catch(({ code }) => code);
  expect([outcome, readFileSync(path, "utf8")]).toEqual(["EEXIST", "other"]);
});

test("an RDB file does not drop concurrent values silently", async () => {
  const client = await cluster().connect();
  await client.createKeyspace("carts", { mode: "quorum", conflicts: "siblings" });
  const carts = await client.keyspace("carts");
  for (const value of ["tea", "milk"]) await carts.put("cart", value);
  const { code, errors } = await run("export", join(directory, "carts.rdb"), "--keyspace", "carts");
  expect([code, errors]).toEqual([1, expect.stringMatching(/key "cart": .*concurrent values/)]);
});

test.each([
  '{"key":"parts","type":"list","value":["a"],"expiresAtMs":"soon","more":true}',
  '{"key":"parts","type":"list","value":["a",],"more": true}',
])("the last part of a collection does not pass for all of it after %s", async (first) => {
  const { code } = await run(
    "import",
    file("parts.jsonl", first, { key: "parts", type: "list", value: ["b"] }),
  );
  expect([code, await (await cluster().connect()).exists("parts")]).toEqual([1, false]);
});

test("a dry run refuses the name of a keyspace that the import would refuse", async () => {
  const keyspace = "\x1b[2J";
  const path = file("name.jsonl", { keyspace, options: {} }, { keyspace, key: "a", value: "b" });
  const { code, output, errors } = await run("import", path, "--dry-run");
  expect([code, (output + errors).includes(keyspace)]).toEqual([1, false]);
});

test("a deadline of Redis beyond the safe integers is shortened", async () => {
  const values: Value[] = [
    { type: "string", bytes: utf8("a") },
    { type: "set", elements: [utf8("a")] },
  ];
  const items = [2 ** 63, 1e16, undefined].flatMap((expiresAtMs) =>
    values.map(
      (value): KeyItem => ({
        kind: "key",
        keyspace: undefined,
        key: utf8(`${value.type} ${expiresAtMs}`),
        value,
        expiresAtMs,
      }),
    ),
  );
  const job = testJob();
  const tally = new ImportTally(job);
  await importItems(
    job,
    await cluster().connect(),
    [items],
    { keyspace: "default", replaces: false, isDryRun: false },
    tally,
  );
  expect([tally.written, job.warnings]).toEqual([6, []]);
});

test("a space in a quoted column name does not trim the cells", async () => {
  await run("import", file("spaces.csv", 'key,value,"last, first"', "spaces, x ,1"));
  expect(await (await cluster().connect()).getText("spaces")).toBe(" x ");
});

/** The ACL categories of the search commands. */
import { afterAll, expect, test } from "bun:test";
import { SearchClient } from "../support/search/search-client.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";

const { node, port } = (await startMemoryNodes(1, { secrets: () => ["s".repeat(32)] }))[0]!;
const admin = await SearchClient.connect(port);
afterAll(async () => {
  admin[Symbol.dispose]();
  await node.stop();
});

/** Connects as a new user, for whom there is an index with the same name and one document. */
async function connectAs(name: string, rules: string): Promise<SearchClient> {
  await admin.run(`FT.CREATE ${name} PREFIX 1 ${name}: SCHEMA color TAG`);
  await admin.run(`HSET ${name}:1 color red`);
  await admin.run(`ACL SETUSER ${name} on >a-long-password allkeys ${rules}`);
  const client = await SearchClient.connect(port);
  await client.run(`AUTH ${name} a-long-password`);
  return client;
}

test("the commands that are dangerous in Redis 8.8 are dangerous", async () => {
  const names = (await admin.run("ACL CAT dangerous")) as string[];
  expect(names.filter((name) => name.startsWith("ft.")).sort()).toEqual([
    "ft._dropifx",
    "ft._dropindexifx",
    "ft.drop",
    "ft.dropindex",
    "ft.tagvals",
  ]);
});

test("a user without dangerous commands can neither drop an index nor list its tags", async () => {
  using app = await connectAs("app", "+@all -@dangerous");
  for (const line of ["FT.DROPINDEX app DD", "FT.DROPINDEX app", "FT.DROP app", "FT.TAGVALS app color"]) {
    await expect(app.run(line), line).rejects.toThrow("NOPERM");
    await app.run("MULTI");
    await expect(app.run(line), line).rejects.toThrow("NOPERM");
    await expect(app.run("EXEC"), line).rejects.toThrow("EXECABORT");
  }
  for (const line of ["FT.CREATE new SCHEMA n TAG", "FT.ALIASADD alias app", "FT.INFO app", "FT._LIST"])
    await app.run(line);
  expect(await app.found("app", "*")).toBe("1");
});

test.each([
  ["named", "+@all -@dangerous +ft.dropindex +ft.tagvals"],
  ["category", "+@search +del"],
])("a rule for the %s commands allows them", async (name, rules) => {
  using app = await connectAs(name, rules);
  expect(await app.run(`FT.TAGVALS ${name} color`)).toEqual(["red"]);
  await app.run(`FT.DROPINDEX ${name} DD`);
  expect(await admin.run(`EXISTS ${name}:1`)).toBe("0");
});

test("FLUSHDB drops the indexes without a permission for FT.DROPINDEX", async () => {
  using app = await connectAs("flusher", "+@all -@dangerous +flushdb");
  await app.run("FLUSHDB");
  expect(await admin.run("FT._LIST")).toEqual([]);
});

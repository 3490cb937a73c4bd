/** The Search view in Chromium. */
import { beforeAll, describe, expect, test } from "bun:test";
import { CHROMIUM, field, press, region, sharedBrowser, shows } from "../support/browser.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const MARKUP = "<img src=x onerror=alert(1)>";

describe.skipIf(CHROMIUM === null)("search indexes", () => {
  const cluster = sharedCluster({ nodes: 1, shards: 1, http: true });
  const visit = sharedBrowser();
  const url = (): string => `http://127.0.0.1:${cluster().node("n1").httpPort}/#search`;
  beforeAll(async () => {
    const client = await cluster().connect();
    await client.command("FT.CREATE books PREFIX 1 book: SCHEMA title TEXT year NUMERIC".split(" "));
    await client.command(["FT.CREATE", MARKUP, "PREFIX", 1, "secret:", "SCHEMA", MARKUP, "TAG"]);
    for (let year = 2000; year < 2025; year++)
      await client.command(["HSET", `book:${year}`, "title", "roses", "year", year]);
    await client.command(["HSET", "book:2007", "vector", new Uint8Array(1536).fill(0xff)]);
    await client.command(["HSET", "book:invalid", "year", "soon"]);
    await client.command(["HSET", `secret:${MARKUP}`, MARKUP, MARKUP, Uint8Array.of(0xff), "binary"]);
    await client.createKeyspace("shop");
    await (await client.keyspace("shop")).command("FT.CREATE carts SCHEMA owner TAG".split(" "));
  });

  test("lists the indexes of a keyspace, and pages through the results of a query", async () => {
    await visit(url(), async (page) => {
      const [indexes, query] = [region(page, "Indexes"), region(page, "Query")];
      await shows(indexes, /books title TEXT, year NUMERIC 25 \S+ \w*B ready 1 not indexed/);
      await page.getByRole("link", { name: "books" }).click();
      await shows(query, "25 matches, showing 1 to 20");
      await page.getByRole("link", { name: "Next" }).click();
      await shows(query, "showing 21 to 25");
      await field(page, "Query").fill("@year:[");
      await press(page, "Search");
      await shows(query, "Syntax error");
      await field(page, "Query").fill("rose @year:[2007 2007]");
      await press(page, "Search");
      await shows(query, /1 match .* book:2007 title: roses, year: 2007, vector: \(1,536 bytes\)/i);
      await page.getByLabel("Keyspace").selectOption("shop");
      await shows(indexes, "carts owner TAG 0");
    });
  });

  test("shows names and values as text, and links each document to its key", async () => {
    await visit(url(), async (page) => {
      await page.getByRole("link", { name: MARKUP }).click();
      await shows(region(page, "Query"), `secret:${MARKUP} "${MARKUP}": "${MARKUP}", "\\xff": binary`);
      expect(await page.locator("img").count()).toBe(0);
      await page.getByRole("link", { name: `secret:${MARKUP}` }).click();
      await shows(page.locator("main"), "binary");
      expect(page.url()).toContain("#keys");
    });
  });

  test("a user sees only the indexes whose keys the user may read, and needs no +info", async () => {
    const client = await cluster().connect();
    await client.setUser("admin", ["on", ">admin-password", "allkeys", "allchannels", "+@all"]);
    await client.setUser("reader", ["on", ">reader-password", "~book:*", "+@read"]);
    await client.setUser("default", ["off"]);
    await visit(`${url()}?index=${encodeURIComponent(MARKUP)}`, async (page) => {
      await page.getByLabel("User").fill("reader");
      await page.getByLabel("Password").fill("reader-password");
      await page.keyboard.press("Enter");
      await shows(region(page, "Indexes"), "books");
      expect(await region(page, "Indexes").innerText()).not.toContain(MARKUP);
      await shows(region(page, "Query"), "NOPERM");
    });
  });
});

/** Searches for keys and elements in Chromium. */
import { beforeAll, describe, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import type { Client } from "../../src/client/client.ts";
import { CHROMIUM, field, press, region, sharedBrowser, shows } from "../support/browser.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const NAMES = Array.from({ length: 1000 }, (_, index) => `n:${String(index).padStart(3, "0")}`);

describe.skipIf(CHROMIUM === null)("search", () => {
  const cluster = sharedCluster({ nodes: 1, http: true });
  const visit = sharedBrowser();
  let client: Client;
  beforeAll(async () => {
    client = await cluster().connect();
    await client.putMany([...NAMES, "a[1]", "a1"].map((name) => [name, ""]));
    await client.command(["SADD", "n:set", ...NAMES]);
  });
  const urlOf = (parameters: Record<string, string>): string =>
    `http://127.0.0.1:${cluster().node("n1").httpPort}/#keys?${new URLSearchParams(parameters)}`;
  const list = (page: Page) => region(page, "Keys");
  const search = async (page: Page, text: string): Promise<void> => {
    await field(page, "Prefix, pattern or key").fill(text);
    await page.keyboard.press("Enter");
  };

  test("keys are found by prefix, pattern and type, also in a leaderless keyspace", async () => {
    await client.createKeyspace("carts", { mode: "quorum" });
    await (await client.keyspace("carts")).putMany(NAMES.slice(0, 20).map((name) => [name, ""]));
    await visit(urlOf({ prefix: "a[1" }), async (page) => {
      await shows(list(page), /create a\[1\] string$/);
      await search(page, "a[1]");
      await shows(list(page), /create a1 string$/);
      await search(page, "*99[89]");
      await shows(list(page), /create n:998 string n:999 string$/);
      await page.getByLabel("Type").selectOption("set");
      await shows(list(page), "No key of the type set matches this pattern");
      await search(page, "n:");
      await shows(list(page), /create n:set set$/);
      await page.goto(urlOf({ keyspace: "carts", pattern: "*7" }));
      await shows(list(page), /create n:007 string n:017 string$/);
    });
  });

  test("the pages of a pattern have each match once, also after a key that is too long for a URL", async () => {
    await client.put(`n:098${"x".repeat(20_000)}`, "");
    await visit(urlOf({ pattern: "n:??[0-2]" }), async (page) => {
      const found: string[] = [];
      for (let number = 1; !found.includes("n:992"); number++) {
        await shows(list(page), new RegExp(`^(?!.*(Searching|Loading)).*string Previous Page ${number}`));
        found.push(...(await list(page).locator("li .data").allInnerTexts()));
        if (!found.includes("n:992")) await press(list(page), "Next");
      }
      expect(found).toEqual(NAMES.filter((name) => /[0-2]$/.test(name)));
    });
    await client.delete(`n:098${"x".repeat(20_000)}`);
  });

  test("a sparse search shows its progress, stops, stays stopped after a write, and continues", () =>
    visit(urlOf({ prefix: "a1" }), async (page) => {
      await shows(list(page), "a1 string");
      const gate = Promise.withResolvers<void>();
      await page.route(/v1\/keys.*after=/, (route) => gate.promise.then(() => route.continue()));
      await search(page, "n:*00");
      await shows(list(page), "n:000 string Searching: 1 found in 100 keys");
      await press(page, "Stop");
      gate.resolve();
      await field(page, "Redis command").fill("DEL n:000");
      await page.keyboard.press("Enter");
      await shows(list(page), "create n:100 string Stopped: 1 found in 100 keys");
      await press(page, "Continue");
      await shows(list(page), /create (n:\d00 string ?){9}$/);
    }));

  test("each type of collection is searched for text and for a pattern", async () => {
    await client.command(["HSET", "hash", ...NAMES.flatMap((name, at) => [`f${at}`, name])]);
    await client.command(["RPUSH", "list", ...NAMES]);
    await client.command(["ZADD", "zset", ...NAMES.flatMap((name, at) => [at, name])]);
    await Promise.all(NAMES.map((name) => client.command(["XADD", "stream", "*", "name", name])));
    await visit(urlOf({}), async (page) => {
      for (const key of ["hash", "list", "n:set", "zset", "stream"]) {
        await page.goto(urlOf({ key }));
        const detail = region(page, "Key");
        await shows(detail, new RegExp(`${key} Refresh.* 1,000 `));
        for (const [text, expected] of [
          [":99", NAMES.slice(990)],
          ["n:[09]01", ["n:001", "n:901"]],
        ] as const) {
          await detail.getByRole("searchbox").fill(text);
          await page.keyboard.press("Enter");
          await shows(detail, new RegExp(`^(?!.*(Searching|Next))(?=.*${expected[1]}).*${expected[0]}`));
          expect<string[]>(
            (await detail.locator(".elements tbody").innerText()).match(/n:\d+/g)!.sort(),
          ).toEqual([...expected]);
        }
      }
    });
  });
});

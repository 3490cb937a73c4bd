/** What a user does in Chromium while a response is still on its way. */
import { beforeAll, describe, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import type { Client } from "../../src/client/client.ts";
import { CHROMIUM, field, press, region, sharedBrowser, shows } from "../support/browser.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

describe.skipIf(CHROMIUM === null)("late responses", () => {
  const cluster = sharedCluster({ nodes: 1, http: true });
  const visit = sharedBrowser();
  let client: Client;
  beforeAll(async () => {
    client = await cluster().connect();
  });
  const urlOf = (key: string): string => `http://127.0.0.1:${cluster().node("n1").httpPort}/#keys?key=${key}`;
  const detail = (page: Page) => region(page, "Key");
  /** Holds back the requests whose method, URL and body match, until the returned function is called. */
  const hold = async (page: Page, pattern: RegExp): Promise<() => void> => {
    const gate = Promise.withResolvers<void>();
    await page.route(/v1\/(keys|command)/, async (route) => {
      const request = route.request();
      if (pattern.test(`${request.method()} ${request.url()} ${request.postData()}`)) await gate.promise;
      await route.fallback();
    });
    return gate.resolve;
  };

  test("a write reloads the search that is shown when it ends", async () => {
    await client.command(["SADD", "fruit", "apple", "pear", "plum"]);
    await visit(urlOf("fruit"), async (page) => {
      page.on("dialog", (dialog) => dialog.accept());
      const release = await hold(page, /SREM/);
      await press(page, "Remove pear");
      await page.getByRole("searchbox").fill("p*");
      await page.keyboard.press("Enter");
      await shows(detail(page), /^(?!.*apple).*pear/);
      release();
      await shows(detail(page), /2 members plum Edit Remove Explain/);
    });
  });

  test("a form takes no input that the end of its write would discard", async () => {
    await client.command(["HSET", "form", "a", "1"]);
    await visit(urlOf("form"), async (page) => {
      await press(page, "Edit a");
      const release = await hold(page, /EVAL/);
      for (const name of ["New value", "Field"]) {
        await field(page, name).fill("b");
        await page.keyboard.press("Enter");
        await page.keyboard.type("more");
        expect(await field(page, name).inputValue()).toBe("b");
      }
      release();
      await shows(detail(page), /^(?=.*a b Edit).*b "" Edit/);
    });
  });

  test("the end of an addition does not take the focus from another box", async () => {
    await client.command(["SADD", "crew", "ada"]);
    await visit(urlOf("crew"), async (page) => {
      const release = await hold(page, /EVAL/);
      await field(page, "Member").fill("bob");
      await press(page, "Add member");
      await field(page, "Redis command").focus();
      release();
      await shows(detail(page), "2 members");
      expect(await page.locator(":focus").getAttribute("aria-label")).toBe("Redis command");
    });
  });

  test("a saved string can be edited again before it has been read back", async () => {
    await client.put("text", "first");
    await visit(urlOf("text"), async (page) => {
      await field(page, "Value").fill("second");
      const release = await hold(page, /^GET .*key=text/);
      await Promise.all([page.waitForRequest(/v1\/keys.*key=text/), press(page, "Save")]);
      await field(page, "Value").and(page.locator(":read-write")).press("End");
      await page.keyboard.type("!");
      release();
      await press(page, "Save");
      await shows(detail(page), /Saved|not saved/i);
      expect(await client.getText("text")).toBe("second!");
    });
  });

  test("a deletion does not close a key that was opened meanwhile", async () => {
    await client.putMany([
      ["doomed", "1"],
      ["other", "2"],
    ]);
    await visit(urlOf("doomed"), async (page) => {
      page.on("dialog", (dialog) => dialog.accept());
      const release = await hold(page, /^DELETE/);
      await press(page, "Delete key");
      await page.getByRole("link", { name: "other" }).click();
      await shows(detail(page), "other Refresh");
      release();
      await shows(region(page, "Keys"), /^(?!.*doomed).*other/);
      expect(await page.evaluate<string>("location.hash")).toBe("#keys?key=other");
    });
  });

  test("a new element and a search outlast the removal of the last element", async () => {
    await client.command(["SADD", "single", "old"]);
    await visit(urlOf("single"), async (page) => {
      page.on("dialog", (dialog) => dialog.accept());
      await page.getByRole("searchbox").fill("old");
      await page.keyboard.press("Enter");
      await field(page, "Member").fill("new");
      await press(page, "Remove old");
      await shows(detail(page), /This key does not exist.* Add member/);
      await press(page, "Add member");
      await shows(detail(page), "No member matches");
      expect(await page.getByRole("searchbox").inputValue()).toBe("old");
      expect(await client.command<string[]>(["SMEMBERS", "single"])).toEqual(["new"]);
    });
  });
});

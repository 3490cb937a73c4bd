/** The forms and cells of collections in Chromium. */
import { beforeAll, describe, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import type { Client } from "../../src/client/client.ts";
import { CHROMIUM, field, press, region, sharedBrowser, shows } from "../support/browser.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

describe.skipIf(CHROMIUM === null)("elements", () => {
  const cluster = sharedCluster({ nodes: 1, http: true });
  const visit = sharedBrowser();
  let client: Client;
  beforeAll(async () => {
    client = await cluster().connect();
  });
  const urlOf = (key: string): string => `http://127.0.0.1:${cluster().node("n1").httpPort}/#keys?key=${key}`;
  const enter = async (page: Page, name: string, text: string): Promise<void> => {
    await field(page, name).fill(text);
    await page.keyboard.press("Enter");
  };

  test("the editor says when escapes are on, and refuses a typo in them", async () => {
    await client.command(["HSET", "escaped", "a", '"Ada"']);
    await visit(urlOf("escaped"), async (page) => {
      await press(page, "Edit a");
      await shows(region(page, "Key"), "Escapes are on");
      await field(page, "New value").fill("Ada");
      await page.getByText("Escapes are on").waitFor({ state: "detached" });
      await enter(page, "New value", '"\\xff\\xf"');
      await shows(page.getByRole("alert"), "two hexadecimal digits");
      await enter(page, "New value", '"\\xfe" ');
      await shows(region(page, "Key"), 'a "\\xfe" Edit');
    });
  });

  test("the editor has the focus as soon as it appears", async () => {
    await client.command(["HSET", "focus", "a", "1"]);
    await visit(urlOf("focus"), async (page) => {
      await page.getByLabel("Edit a").waitFor();
      const focused = await page.evaluate<string>(`new Promise((resolve) => {
        new MutationObserver(() => document.querySelector(".element-editor") && resolve(document.activeElement.ariaLabel))
          .observe(document.body, { childList: true, subtree: true });
        document.querySelector('[aria-label="Edit a"]').click();
      })`);
      expect(focused).toBe("New value");
    });
  });

  test("the editor shows a long value in full, and keeps its line ends", async () => {
    const value = `${"word ".repeat(60)}\r\n\r\t`;
    await client.command(["HSET", "long", "a", value]);
    await visit(urlOf("long"), async (page) => {
      await press(page, "Edit a");
      const isClipped = await field(page, "New value").evaluate(
        (box) => box.scrollWidth > box.clientWidth || box.scrollHeight > box.clientHeight,
      );
      expect(isClipped).toBe(false);
      for (const key of ["ArrowRight", "ArrowLeft", "Shift+Enter", "Enter"]) await page.keyboard.press(key);
      await field(page, "New value").waitFor({ state: "detached" });
      expect(await client.command<string>(["HGET", "long", "a"])).toBe(`${value}\n`);
    });
  });

  test("an empty element is added only if it is typed in quotes", async () => {
    await client.command(["HSET", "stray", "a", "1"]);
    await visit(urlOf("stray"), async (page) => {
      await press(page, "Add field");
      await shows(page.getByRole("alert"), "Type the field");
      expect(await client.command<number>(["HLEN", "stray"])).toBe(1);
      await enter(page, "Field", '""');
      await shows(region(page, "Key"), "2 fields");
    });
  });

  test("a stream explains its form, and unfolds JSON", async () => {
    await client.command(["XADD", "events", "*", "kind", "order", "body", '{"id":1.0}']);
    await visit(urlOf("events"), async (page) => {
      await enter(page, "Fields and values", "a");
      await shows(region(page, "Key"), /quotes are not stored.* The field a has no value/);
      await page.locator("td summary").click();
      expect(await page.locator("td pre").innerText()).toBe('kind order\nbody {\n  "id": 1.0\n}');
    });
  });

  test("a bad score and a field that is too large to edit are explained", async () => {
    await client.command(["ZADD", "scores", 1, "a"]);
    await client.command(["HSET", "large", "a", "x".repeat(300_000)]);
    await visit(urlOf("large"), async (page) => {
      await shows(region(page, "Key"), "Too large to edit");
      await page.goto(urlOf("scores"));
      await press(page, "Edit a");
      await enter(page, "New score", "high");
      await shows(region(page, "Key"), /Search.*The score must be a number/s);
      await field(page, "Member").fill("b");
      await enter(page, "Score", "1,5");
      await shows(region(page, "Key"), /The score must be a number.*Search/s);
    });
  });
});

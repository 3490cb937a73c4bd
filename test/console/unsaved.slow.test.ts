/** Leaving unsaved input in Chromium. */
import { beforeAll, describe, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import { CHROMIUM, field, press, region, sharedBrowser, shows } from "../support/browser.ts";
import { eventually } from "../support/eventually.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

describe.skipIf(CHROMIUM === null)("unsaved input", () => {
  const cluster = sharedCluster({ nodes: 1, http: true });
  const visit = sharedBrowser();
  const url = (): string => `http://127.0.0.1:${cluster().node("n1").httpPort}/#keys`;
  const open = (page: Page, name: string) => region(page, "Keys").getByRole("link", { name }).click();
  /** Runs `leave`, expects a question, and waits until the URL is as before if the answer is to stay. */
  const answer = async (page: Page, how: "accept" | "dismiss", leave: () => Promise<unknown>) => {
    const before = page.url();
    await Promise.all([page.waitForEvent("dialog").then((dialog) => dialog[how]()), leave()]);
    if (how === "accept") return;
    await eventually("the URL is restored", async () => (await page.evaluate("location.href")) === before);
  };
  beforeAll(async () => {
    const client = await cluster().connect();
    await client.putMany([
      ["first", "1"],
      ["second", "2"],
    ]);
    await client.command(["HSET", "fields", "a", "1", "b", "2"]);
    await client.createKeyspace("other");
  });

  test("every way to leave a string asks, and staying keeps the text and the history", () =>
    visit(`${url()}?key=first`, async (page) => {
      await open(page, "second");
      await shows(region(page, "Key"), "second Refresh");
      await field(page, "Value").fill("mine");
      for (const leave of [
        () => page.evaluate("history.back()"),
        () => open(page, "first"),
        () => page.getByRole("link", { name: "Nodes" }).click(),
        () => page.getByLabel("Keyspace").selectOption("other"),
        () => press(page, "Refresh"),
        () => page.evaluate("location.reload()"),
      ]) {
        await answer(page, "dismiss", leave);
        expect(await field(page, "Value").inputValue()).toBe("mine");
        expect(await page.getByLabel("Keyspace").inputValue()).toBe("default");
      }
      await answer(page, "accept", () => page.evaluate("history.back()"));
      await shows(region(page, "Key"), "first Refresh");
    }));

  test("a search, a save and a deletion do not ask about the text", () =>
    visit(`${url()}?key=first`, async (page) => {
      const questions: string[] = [];
      page.on("dialog", (dialog) => {
        questions.push(dialog.message());
        return dialog.accept();
      });
      await field(page, "Value").fill("mine");
      await page.getByLabel("Type").selectOption("string");
      await press(page, "Save");
      await shows(region(page, "Key"), "Saved");
      await open(page, "second");
      await shows(region(page, "Key"), "second Refresh");
      await field(page, "Value").fill("mine");
      await press(page, "Delete key");
      await shows(page.locator("main"), "Select a key");
      expect(questions).toEqual(["Delete second from the keyspace default?"]);
    }));

  test("a new or changed element asks too, and outlasts a search and a switch to stale reads", () =>
    visit(`${url()}?key=fields`, async (page) => {
      await field(page, "Field").fill("c");
      await answer(page, "dismiss", () => open(page, "first"));
      await field(page, "Field").fill("");
      await press(page, "Edit a");
      await field(page, "New value").fill("mine");
      await answer(page, "dismiss", () => press(page, "Edit b"));
      await answer(page, "dismiss", () => field(page, "New value").press("Escape"));
      await answer(page, "dismiss", () => press(page, "Cancel"));
      await answer(page, "dismiss", () => open(page, "first"));
      await page.getByLabel("Stale reads").check();
      await page.getByRole("searchbox").fill("nothing");
      await page.keyboard.press("Enter");
      await shows(region(page, "Key"), "No field matches");
      expect(await field(page, "New value").inputValue()).toBe("mine");
    }));
});

/** A password changes during an edit in Chromium. The user `default` is unrestricted. */
import { beforeAll, describe, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import type { Client } from "../../src/client/client.ts";
import { CHROMIUM, field, press, region, sharedBrowser, shows } from "../support/browser.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

describe.skipIf(CHROMIUM === null)("lost login", () => {
  const cluster = sharedCluster({ nodes: 1, http: true });
  const visit = sharedBrowser();
  let client: Client;
  beforeAll(async () => {
    client = await cluster().connect();
  });
  const urlOf = (key: string): string => `http://127.0.0.1:${cluster().node("n1").httpPort}/#keys?key=${key}`;
  const setPassword = (user: string, password: string): Promise<unknown> =>
    client.setUser(user, ["on", "resetpass", `>${password}`, "allkeys", "+@all"]);
  const logIn = async (page: Page, user: string, password: string): Promise<void> => {
    await page.getByLabel("User").fill(user);
    await page.getByLabel("Password").fill(password);
    await page.keyboard.press("Enter");
    await page.getByRole("button", { name: `Log out ${user}` }).waitFor();
  };

  test("the page offers a login once there is another user", () =>
    visit(urlOf("any"), async (page) => {
      await page.locator(".top .badge").waitFor();
      expect(await page.getByRole("button", { name: "Log in" }).count()).toBe(0);
      await setPassword("eve", "new");
      await press(page, "Log in");
    }));

  test.each([
    ["string", "ada", "my draft"],
    ["hash", "ada", "my draft"],
    ["string", "eve", "stored"],
  ])("after ada has edited a %s, %s logs in and finds %j", async (key, user, expected) => {
    await Promise.all([setPassword("ada", "old"), setPassword("eve", "new")]);
    await client.put("string", "stored");
    await client.command(["HSET", "hash", "a", "stored"]);
    await visit(urlOf(key), async (page) => {
      await press(page, "Log in");
      await logIn(page, "ada", "old");
      if (key === "hash") await press(page, "Edit a");
      const value = field(page, key === "hash" ? "New value" : "Value");
      await value.fill("my draft");
      await page.route(/v1\/command/, async (route) => {
        if (/"(EVAL|SET)"/.test(route.request().postData()!)) await setPassword("ada", "new");
        await route.fallback();
      });
      await Promise.all([
        page.waitForResponse((it) => it.status() === 401 && it.url().includes("command")),
        press(page, "Save"),
      ]);
      await page.unrouteAll();
      await shows(page.locator("main"), /^Log in The login of ada is no longer valid.* Password Log in$/);
      expect(await page.getByLabel("User").inputValue()).toBe("ada");
      await logIn(page, user, "new");
      expect(await value.inputValue()).toBe(expected);
      expect(await page.getByRole("alert").count()).toBe(0);
      if (user !== "ada") return;
      await press(page, "Save");
      await shows(region(page, "Key"), /Saved|a my draft Edit/);
    });
  });
});

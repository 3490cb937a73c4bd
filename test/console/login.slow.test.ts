/** The console of a cluster that requires a login, in Chromium. */
import { beforeAll, describe, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import { CHROMIUM, press, region, sharedBrowser, shows } from "../support/browser.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const PASSWORD = "pä:ss wörd";

describe.skipIf(CHROMIUM === null)("login", () => {
  const cluster = sharedCluster({ nodes: 1, http: true });
  const visit = sharedBrowser();
  const url = (): string => `http://127.0.0.1:${cluster().node("n1").httpPort}/`;
  const main = (page: Page) => page.locator("main");
  const logIn = async (page: Page, user: string, password = PASSWORD): Promise<void> => {
    await page.getByLabel("User").fill(user);
    await page.getByLabel("Password").fill(password);
    await page.keyboard.press("Enter");
  };
  beforeAll(async () => {
    const client = await cluster().connect();
    await client.putMany([
      ["app:name", "Ada"],
      ["secret", "hidden"],
    ]);
    await client.setUser("admin", ["on", `>${PASSWORD}`, "allkeys", "allchannels", "+@all"]);
    await client.setUser("reader", ["on", `>${PASSWORD}`, "~app:*", "+@read"]);
    await client.command(["RPUSH", "app:list", "a"]);
    await client.setUser("editor", ["on", `>${PASSWORD}`, "allkeys", "+@all", "-lrem"]);
    await client.command(["HSET", "app:hash", "plain", "1"]);
    await client.command(["HSETEX", "app:hash", "EX", 9000, "FIELDS", 1, "expiring", "1"]);
    await client.setUser("setter", ["on", `>${PASSWORD}`, "allkeys", "+@all", "-hsetex"]);
    await client.setUser("plain", ["on", `>${PASSWORD}`, "allkeys", "+@read", "+@write"]);
    await client.setUser("keeper", ["on", `>${PASSWORD}`, "allkeys", "+@all", "-hdel"]);
    await client.setUser("monitor", ["on", `>${PASSWORD}`, "+info"]);
    await client.setUser("default", ["off"]);
  });

  test("the page asks for a login, refuses a wrong password, and forgets everything at the logout", () =>
    visit(`${url()}#keys?key=secret`, async (page) => {
      await logIn(page, "admin", "wrong");
      await shows(main(page), "the password is wrong");
      await logIn(page, "admin");
      expect(await page.getByRole("textbox", { name: "Value" }).inputValue()).toBe("hidden");
      expect(
        await page.evaluate<number>("localStorage.length + sessionStorage.length + document.cookie.length"),
      ).toBe(0);
      await press(page, "Log out admin");
      await region(page, "Log in").waitFor();
      expect(await main(page).innerHTML()).not.toContain("secret");
    }));

  test("a user with some keys sees those, and cannot write", () =>
    visit(url(), async (page) => {
      await logIn(page, "reader");
      await shows(main(page), "This view needs the permission +info");
      await page.getByRole("link", { name: "Browse keys" }).click();
      await shows(region(page, "Keys"), "type their prefix");
      await page.getByLabel("Prefix, pattern or key").fill("app:*me");
      await page.keyboard.press("Enter");
      await page.getByRole("link", { name: "app:name" }).click();
      await page.getByRole("textbox", { name: "Value" }).fill("Eve");
      await press(page, "Save");
      await shows(region(page, "Key"), "no permissions to run the 'set' command");
      page.once("dialog", (dialog) => dialog.accept());
      await page.goto(`${url()}#keys?key=secret`);
      await shows(region(page, "Key"), "no access to a key");
    }));

  test("a removal that the user may not complete leaves the list as it was", () =>
    visit(`${url()}#keys?key=app:list`, async (page) => {
      await logIn(page, "editor");
      page.once("dialog", (dialog) => dialog.accept());
      await press(page, "Remove 0");
      await shows(region(page, "Key"), "no permission for lrem");
      const admin = await cluster().connect({ user: "admin", password: PASSWORD });
      expect(await admin.command<string[]>(["LRANGE", "app:list", "0", "-1"])).toEqual(["a"]);
    }));

  test("a user without HSETEX edits only the fields that have no TTL to lose", () =>
    visit(`${url()}#keys?key=app:hash`, async (page) => {
      await logIn(page, "setter");
      for (const [name, outcome] of [
        ["plain", "plain 2 Edit"],
        ["expiring", "run the 'hsetex' command"],
      ] as const) {
        await press(page, `Edit ${name}`);
        await page.getByLabel("New value").fill("2");
        await page.keyboard.press("Enter");
        await shows(region(page, "Key"), outcome);
      }
    }));

  test.each([
    ["plain", "needs the permission +eval"],
    ["keeper", "no permission for hdel"],
  ])("the user %s is told why it cannot rename a field, and nothing changes", (user, refusal) =>
    visit(`${url()}#keys?key=app:hash`, async (page) => {
      await logIn(page, user);
      await press(page, "Edit plain");
      await page.getByLabel("New field").fill("renamed");
      await press(page, "Save");
      await shows(region(page, "Key"), refusal);
      const admin = await cluster().connect({ user: "admin", password: PASSWORD });
      expect((await admin.command<string[]>(["HKEYS", "app:hash"])).sort()).toEqual(["expiring", "plain"]);
    }),
  );

  test("a user with +info sees the cluster and the engine, but no logs", () =>
    visit(`${url()}#node`, async (page) => {
      await logIn(page, "monitor");
      await shows(main(page), "Memtable");
      await shows(region(page, "Raft log"), "no permission for manage|replicas");
      await shows(region(page, "Slow commands"), "no permission for slowlog|get");
    }));
});

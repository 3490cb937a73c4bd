/** Edits in Chromium of keys that change, expire or cannot be written while the page shows them. */
import { beforeAll, describe, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import type { Client } from "../../src/client/client.ts";
import { CHROMIUM, field, press, region, sharedBrowser, shows } from "../support/browser.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

describe.skipIf(CHROMIUM === null)("concurrent edits", () => {
  const cluster = sharedCluster({ nodes: 1, shards: "default", http: true });
  const visit = sharedBrowser();
  let client: Client;
  let lww: Client;
  beforeAll(async () => {
    client = await cluster().connect();
    for (const conflicts of ["lww", "counter"] as const)
      await client.createKeyspace(conflicts, { mode: "quorum", conflicts });
    lww = await client.keyspace("lww");
  });
  const urlOf = (key: string, keyspace = "default"): string =>
    `http://127.0.0.1:${cluster().node("n1").httpPort}/#keys?${new URLSearchParams({ keyspace, key })}`;
  const detail = (page: Page) => region(page, "Key");

  test.each([
    ["expired", "old", (key: string) => lww.command(["PEXPIREAT", key, "1"]), undefined],
    ["overwritten", "old", (key: string) => lww.put(key, "theirs"), "theirs"],
    ["created", undefined, (key: string) => lww.put(key, "theirs"), "theirs"],
  ] as const)(
    "without revisions, a key that was %s meanwhile is not written",
    async (key, old, change, left) => {
      if (old !== undefined) await lww.put(key, old, { ttlMs: 3_600_000 });
      await visit(urlOf(key, "lww"), async (page) => {
        await field(page, "Value").fill("mine");
        await change(key);
        await press(page, old === undefined ? "Create" : "Save");
        await shows(detail(page), "the key has changed since it was opened");
        expect(await lww.getText(key)).toBe(left);
      });
    },
  );

  test("saving keeps a TTL that another client has set meanwhile", async () => {
    await lww.put("limited", "old");
    await visit(urlOf("limited", "lww"), async (page) => {
      await field(page, "Value").fill("mine");
      await lww.command(["EXPIRE", "limited", "3600"]);
      await press(page, "Save");
      await shows(detail(page), "Saved");
      expect(await lww.ttl("limited")).toBeWithin(3_000_000, 3_600_001);
    });
  });

  test("a draft can be saved after its TTL was set on the page", async () => {
    await client.put("timed", "old");
    await visit(urlOf("timed"), async (page) => {
      await field(page, "Value").fill("mine");
      await field(page, "TTL").fill("1h");
      await press(page, "Set TTL");
      await shows(detail(page), "Expires in");
      await press(page, "Save");
      await shows(detail(page), "Saved");
      expect(await client.getText("timed")).toBe("mine");
      expect(await client.ttl("timed")).toBeWithin(3_000_000, 3_600_001);
    });
  });

  test("a draft survives a failed reload, and a switch to stale reads", async () => {
    await client.put("draft", "old");
    await visit(urlOf("draft"), async (page) => {
      await field(page, "Value").fill("mine");
      await page.route(/v1\/explain/, (route) => route.abort(), { times: 1 });
      await field(page, "TTL").fill("1h");
      await press(page, "Set TTL");
      await press(page, "Try again");
      await shows(detail(page), "Expires in");
      expect(await field(page, "Value").inputValue()).toBe("mine");

      await client.command(["PERSIST", "draft"]);
      await page.getByLabel("Stale reads").check();
      await shows(detail(page), "No TTL");
      expect(await field(page, "Value").inputValue()).toBe("mine");
    });
  });

  test("an edit changes nothing if the element or its key has changed meanwhile", () =>
    visit(urlOf("none"), async (page) => {
      page.on("dialog", (dialog) => dialog.accept());
      const edit = (label: string, input: string) => async () => {
        await press(page, `Edit ${label}`);
        await field(page, input).fill("7");
        await press(page, "Save");
      };
      const add = (noun: string, input: string, text: string) => async () => {
        await field(page, input).fill(text);
        await press(page, `Add ${noun}`);
      };
      const cases: [created: string, meanwhile: string, act: () => Promise<void>, refusal: string][] = [
        ["HSET a 1", "HSET a 2", edit("a", "New value"), "element has changed"],
        ["HSET a 1", "HSET a 2", () => press(page, "Remove a"), "element has changed"],
        ["HSET a 1", "HSET 7 2", edit("a", "New field"), "has this field already"],
        ["HSET a 1", "PEXPIREAT 1", edit("a", "New value"), "element has changed"],
        ["HSET a 1", "SET text", edit("a", "New value"), "element has changed"],
        ["HSET a 1", "DEL", add("field", "Field", "b"), "key was deleted"],
        ["ZADD 1 a", "ZADD 2 a", edit("a", "New score"), "element has changed"],
        ["ZADD 1 a", "PEXPIREAT 1", edit("a", "New score"), "element has changed"],
        ["SADD a b", "SREM a", edit("a", "New member"), "element has changed"],
        ["RPUSH x x y", "LPUSH z", edit("1", "New value"), "list has changed"],
        ["RPUSH x", "DEL", add("element", "Value", "y"), "key was deleted"],
        ["XADD * a 1", "DEL", add("entry", "Fields and values", "b 2"), "key was deleted"],
      ];
      for (const [at, [created, meanwhile, act, refusal]] of cases.entries()) {
        const key = `case${at}`;
        const run = (line: string) => client.command(line.split(" ").toSpliced(1, 0, key));
        const dump = () =>
          client.command(["EVAL", "return redis.sha1hex(redis.call('DUMP', KEYS[1]) or '')", 1, key]);
        await run(created);
        await page.goto(urlOf(key));
        await shows(detail(page), new RegExp(`${key} Refresh.* Remove `));
        await run(meanwhile);
        const before = await dump();
        await act();
        await shows(detail(page), refusal);
        expect(await dump()).toEqual(before);
      }
    }));

  test("an error goes away when the user corrects its input, cancels, or does something else", async () => {
    await client.command(["HSET", "errors", "a", "1"]);
    await visit(urlOf("errors"), async (page) => {
      page.on("dialog", (dialog) => dialog.accept());
      const alert = detail(page).getByRole("alert");
      const search = page.getByRole("searchbox");
      const conflict = async (): Promise<void> => {
        await press(page, "Edit a");
        await field(page, "New value").fill("mine");
        await client.command(["HINCRBY", "errors", "a", 1]);
        await press(page, "Save");
      };
      const duplicate = async (): Promise<void> => {
        await field(page, "Field").fill("a");
        await press(page, "Add field");
      };
      const badTtl = async (): Promise<void> => {
        await field(page, "TTL").fill("soon");
        await press(page, "Set TTL");
      };
      for (const [fail, moveOn] of [
        [conflict, () => press(page, "Cancel")],
        [conflict, () => field(page, "New value").press("Escape")],
        [duplicate, () => search.press("Enter")],
        [duplicate, () => field(page, "Field").fill("b")],
        [badTtl, () => field(page, "TTL").fill("1h")],
        [badTtl, () => press(page, "Refresh")],
      ] as const) {
        await fail();
        await alert.waitFor();
        // A user who types in another box may not have seen the error yet.
        await search.fill("a");
        expect(await alert.count()).toBe(1);
        await moveOn();
        await alert.waitFor({ state: "detached" });
      }
    });
  });

  test("the errors of an outage go away with it", async () => {
    await client.put("outage", "back");
    await visit(urlOf("none"), async (page) => {
      await shows(detail(page), "does not exist");
      await page.route(/v1\//, (route) => route.abort());
      await shows(page.getByRole("banner"), "Offline");
      await page.goto(`${urlOf("outage")}&prefix=out`);
      for (const part of [detail(page), region(page, "Keys")]) await shows(part, "does not respond");
      await page.unrouteAll();
      expect(await field(page, "Value").inputValue()).toBe("back");
      await shows(region(page, "Keys"), "outage");
      expect(await page.getByRole("alert").count()).toBe(0);
    });
  });

  test("a write that arrives just before the edit is not overwritten", async () => {
    await client.command(["HSET", "raced", "a", "1"]);
    await visit(urlOf("raced"), async (page) => {
      await press(page, "Edit a");
      await field(page, "New value").fill("mine");
      await page.route(/v1\/command/, async (route) => {
        if (route.request().postData()!.includes(btoa("mine")))
          await client.command(["HSET", "raced", "a", "theirs"]);
        await route.continue();
      });
      await press(page, "Save");
      await shows(detail(page), "element has changed");
      expect(await client.command<string>(["HGET", "raced", "a"])).toBe("theirs");
      expect(await field(page, "New value").inputValue()).toBe("mine");
    });
  });

  test("renaming the only element keeps the deadlines of the key and the field, and the score", async () => {
    const deadline = Date.now() + 3_600_000;
    await client.command(["HSETEX", "one field", "PXAT", deadline - 1, "FIELDS", 1, "a", "1"]);
    await client.command(["SADD", "one member", "a"]);
    await client.command(["ZADD", "tiny score", "1e-7", "a"]);
    await client.command(["ZADD", "infinite score", "-inf", "a"]);
    await visit(urlOf("none"), async (page) => {
      for (const [key, input, row] of [
        ["one field", "New field", /b 1 59 min/],
        ["one member", "New member", /member b Edit/],
        ["tiny score", "New member", /b 1e-7 Edit/],
        ["infinite score", "New member", /b -inf Edit/],
      ] as const) {
        await client.command(["PEXPIREAT", key, deadline]);
        await page.goto(urlOf(key));
        await shows(detail(page), `${key} Refresh`);
        await press(page, "Edit a");
        await field(page, input).fill("b");
        await press(page, "Save");
        await page.getByRole("button", { name: "Edit b" }).waitFor();
        await shows(detail(page), row);
        expect(await detail(page).locator(".elements tbody tr").count()).toBe(1);
        expect(await client.command<number>(["PEXPIRETIME", key])).toBe(deadline);
      }
      expect(await client.command<number[]>(["HPEXPIRETIME", "one field", "FIELDS", 1, "b"])).toEqual([
        deadline - 1,
      ]);
    });
  });

  test("a counter offers no edit that its keyspace refuses", async () => {
    await (await client.keyspace("counter")).command(["INCRBY", "visits", "5"]);
    await visit(urlOf("visits", "counter"), async (page) => {
      expect(await field(page, "Value").inputValue()).toBe("5");
      expect(await detail(page).getByRole("button").allInnerTexts()).toEqual(["Refresh", "Delete key"]);
    });
  });
});

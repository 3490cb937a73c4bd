/** The Keys view in Chromium. Each edit is checked with a client of the node. */
import { beforeAll, describe, expect, test } from "bun:test";
import type { Page } from "playwright-core";
import type { Client } from "../../src/client/client.ts";
import { CHROMIUM, field, press, region, sharedBrowser, shows } from "../support/browser.ts";
import { eventually } from "../support/eventually.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

describe.skipIf(CHROMIUM === null)("keys", () => {
  const cluster = sharedCluster({ nodes: 1, shards: "default", http: true });
  const visit = sharedBrowser();
  let client: Client;
  beforeAll(async () => {
    client = await cluster().connect();
  });
  const urlOf = (parameters: Record<string, string>): string =>
    `http://127.0.0.1:${cluster().node("n1").httpPort}/#keys?${new URLSearchParams(parameters)}`;
  const detail = (page: Page) => region(page, "Key");
  const becomes = (command: string[], expected: unknown) =>
    eventually(`${command.join(" ")} returns ${JSON.stringify(expected)}`, async () =>
      Bun.deepEquals(await client.command(command), expected),
    );

  test("a string is created, edited with its TTL kept, made permanent, and deleted", () =>
    visit(urlOf({}), async (page) => {
      await shows(region(page, "Keys"), "This keyspace is empty");
      await field(page, "Prefix, pattern or key").fill("greeting");
      await press(page, "Open or create");
      await field(page, "Value").fill("hello\nwörld");
      await press(page, "Create");
      await shows(region(page, "Keys"), "greeting string");
      expect(await client.getText("greeting")).toBe("hello\nwörld");

      await field(page, "TTL").fill("10");
      await press(page, "Set TTL");
      await shows(detail(page), "A TTL needs a number and a unit");
      await field(page, "TTL").fill("2 H");
      await press(page, "Set TTL");
      await shows(detail(page), /Expires in (1 h 59|2 h 0) min/);
      for (const value of ["second", "third"]) {
        await field(page, "Value").fill(value);
        await press(page, "Save");
        await shows(detail(page), "Saved");
        expect(await client.getText("greeting")).toBe(value);
      }
      expect(await client.ttl("greeting")).toBeWithin(7_000_000, 7_200_001);
      await press(page, "Remove TTL");
      await becomes(["TTL", "greeting"], -1);

      page.once("dialog", (dialog) => dialog.dismiss());
      await press(page, "Delete key");
      expect(await client.exists("greeting")).toBe(true);
      page.once("dialog", (dialog) => dialog.accept());
      await press(page, "Delete key");
      await shows(region(page, "Keys"), "This keyspace is empty");
    }));

  test("saving does not overwrite the write of another client", async () => {
    await client.put("contended", "first");
    await visit(urlOf({ key: "contended" }), async (page) => {
      await field(page, "Value").fill("mine");
      await client.put("contended", "theirs");
      await press(page, "Save");
      await shows(detail(page), "the key has changed since it was opened");
      expect(await client.getText("contended")).toBe("theirs");
      expect(await field(page, "Value").inputValue()).toBe("mine");
    });
  });

  test.each([
    {
      type: "hash",
      noun: "field",
      rows: [
        { Field: "a", Value: "1" },
        { Field: "b", Value: "2" },
      ],
      edit: "b",
      read: ["HVALS"],
      left: ["7"],
    },
    {
      type: "list",
      noun: "element",
      rows: [{ Value: "x" }, { Value: "x" }],
      edit: "1",
      read: ["LRANGE", "0", "-1"],
      left: ["7"],
    },
    {
      type: "set",
      noun: "member",
      rows: [{ Member: "a" }, { Member: "b" }],
      read: ["SMEMBERS"],
      left: ["b"],
    },
    {
      type: "zset",
      noun: "member",
      rows: [
        { Member: "a", Score: "1" },
        { Member: "b", Score: "2" },
      ],
      edit: "b",
      read: ["ZMSCORE", "a", "b"],
      left: [null, 7],
    },
    {
      type: "stream",
      noun: "entry",
      rows: [{ "Fields and values": 'a "1 2"' }, { "Fields and values": "b 3" }],
      read: ["XLEN"],
      left: 1,
    },
  ] as {
    type: string;
    noun: string;
    rows: Record<string, string>[];
    edit?: string;
    read: string[];
    left: unknown;
  }[])("a $type is created and edited", ({ type, noun, rows, edit, read, left }) =>
    visit(urlOf({ key: type }), async (page) => {
      await detail(page).getByRole("combobox").selectOption(type);
      for (const [index, row] of rows.entries()) {
        for (const [name, text] of Object.entries(row)) await field(page, name).fill(text);
        await press(page, `Add ${noun}`);
        await detail(page).locator("tbody tr").nth(index).waitFor();
      }
      expect(await client.command<string>(["TYPE", type])).toBe(type);
      if (type === "stream") await shows(detail(page), /b 3 Remove .* a "1 2"/);
      if (edit !== undefined) {
        await press(page, `Edit ${edit}`);
        await field(page, type === "zset" ? "New score" : "New value").fill("7");
        await page.keyboard.press("Enter");
        await shows(detail(page), `${edit} 7 Edit`);
      }
      page.once("dialog", (dialog) => dialog.accept());
      await detail(page).locator("tbody").getByRole("button", { name: "Remove" }).first().click();
      await becomes([read[0]!, type, ...read.slice(1)], left);
    }),
  );

  test("the TTL of a field is shown, kept by an edit, set and removed", async () => {
    await client.command(["HSET", "session", "token", "abc", "user", "ada"]);
    await client.command(["HPEXPIRE", "session", 7_230_000, "FIELDS", 1, "token"]);
    const deadlines = () =>
      client.command<number[]>(["HPEXPIRETIME", "session", "FIELDS", 2, "token", "user"]);
    const before = await deadlines();
    await visit(urlOf({ key: "session" }), async (page) => {
      await press(page, "Edit token");
      await field(page, "New value").fill("xyz");
      await page.keyboard.press("Enter");
      await shows(detail(page), /token xyz (2 h 0|1 h 59) min Edit/);
      expect(await deadlines()).toEqual(before);

      await press(page, "TTL of user");
      await field(page, "New TTL").fill("10");
      await press(page, "Save");
      await shows(detail(page), "A TTL needs a number and a unit");
      await field(page, "New TTL").fill("3h");
      await press(page, "Save");
      await shows(detail(page), /user ada (3 h 0|2 h 59) min Edit/);

      await press(page, "TTL of token");
      await press(page, "No TTL");
      await shows(detail(page), "token xyz Edit");
      const [token, user] = await deadlines();
      expect([token, user! > before[0]!]).toEqual([-1, true]);

      await client.command(["HDEL", "session", "user"]);
      await press(page, "TTL of user");
      await press(page, "No TTL");
      await shows(detail(page), "The element has changed");
    });
  });

  test("formatted JSON is saved without its formatting, and with the exact deadline", async () => {
    const json = '{"id":12345678901234567890,"id":"\\u0041","n":1.0}';
    await client.put("json", json, { ttlMs: 3_600_000 });
    const deadline = await client.command<number>(["PEXPIRETIME", "json"]);
    await visit(urlOf({ key: "json" }), async (page) => {
      const text = await field(page, "Value").inputValue();
      expect(text).toStartWith('{\n  "id": 12345678901234567890,\n');
      await field(page, "Value").fill(text.replace("1.0", "2.0"));
      await press(page, "Save");
      await shows(detail(page), "Saved");
      expect(await client.getText("json")).toBe(json.replace("1.0", "2.0"));
      expect(await client.command<number>(["PEXPIRETIME", "json"])).toBe(deadline);
    });
  });

  test("a document is created and edited as exact text, unless another client has changed it", () =>
    visit(urlOf({ key: "doc" }), async (page) => {
      const json = '{"2":9007199254740993,"1":1.0,"s":"<b>\u202e"}';
      const editor = field(page, "Document");
      const save = async (text: string, button = "Save"): Promise<void> => {
        await editor.fill(text);
        await press(page, button);
      };
      await page.getByLabel("Create it as").selectOption("json");
      await save(json, "Create");
      await shows(detail(page), /json about .* Saved/);
      const text = '{\n  "2": 9007199254740993,\n  "1": 1.0,\n  "s": "<b>\\u202e"\n}';
      expect(await editor.inputValue()).toBe(text);

      await client.command(["EXPIRE", "doc", 3600]);
      await save(text.slice(0, -1));
      await shows(detail(page), "EOF while parsing");
      await save(text.replace("1.0", "2.0"));
      await becomes(["JSON.GET", "doc"], json.replace("1.0", "2.0"));
      await shows(detail(page), "Saved");
      expect(await client.ttl("doc")).toBeGreaterThan(0);

      await client.command(["JSON.SET", "doc", "$", '"theirs"']);
      await save(text);
      await shows(detail(page), "the key has changed since it was opened");
      expect(await client.command<string>(["JSON.GET", "doc"])).toBe('"theirs"');
      expect(await editor.inputValue()).toBe(text);
    }));

  test("a Bloom filter shows its figures, and a long document cannot be saved", async () => {
    await client.command(["BF.INSERT", "filter", "CAPACITY", 500, "ITEMS", "a", "b"]);
    await client.command(["JSON.SET", "long-doc", "$", JSON.stringify(["x".repeat(300_000)])]);
    await visit(urlOf({ key: "filter" }), async (page) => {
      await shows(detail(page), /Capacity 500 .* Number of items inserted 2 Expansion rate 2/);
      await page.goto(urlOf({ key: "long-doc" }));
      await shows(detail(page), "These are the first 256");
      expect(await field(page, "Document").isEditable()).toBe(false);
    });
  });

  test("a HyperLogLog shows its count, and a stream its times and consumer groups", async () => {
    await client.command(["PFADD", "seen", "a", "b", "c", "a"]);
    for (const id of ["7-1", "1700000000000-0", "1700000000000-1"])
      await client.command(["XADD", "log", id, "a", 1]);
    await client.command(["XGROUP", "CREATE", "log", "<b>mail", "0"]);
    await client.command(["XREADGROUP", "GROUP", "<b>mail", "<b>ada", "COUNT", 2, "STREAMS", "log", ">"]);
    await visit(urlOf({ key: "seen" }), async (page) => {
      await shows(detail(page), "HyperLogLog 3 distinct");
      await page.goto(urlOf({ key: "log" }));
      await shows(detail(page), /1700000000000-0 2023-11-1[45] \d\d:\d\d:20 a 1 Remove 7-1 a 1/);
      await shows(region(page, "Consumer groups"), "<b>mail 1 consumer, 2 pending, lag 1");
      await page.getByText("<b>mail").click();
      await shows(region(page, "Consumer groups"), /Last delivered: 1700000000000-0 .* <b>ada 2 /);
    });
  });

  test("an edit of a list that has shifted changes nothing", async () => {
    await client.command(["RPUSH", "queue", "a", "b", "c"]);
    await visit(urlOf({ key: "queue" }), async (page) => {
      await shows(detail(page), "3 elements");
      await shows(detail(page), "1 b");
      await client.command(["LPOP", "queue"]);
      page.once("dialog", (dialog) => dialog.accept());
      await press(page, "Remove 1");
      await shows(detail(page), "The list has changed");
      await becomes(["LRANGE", "queue", "0", "-1"], ["b", "c"]);
    });
  });

  test("markup in keys, values, replies and errors stays text", async () => {
    const markup = "<img src=x onerror=alert(1)></script><b>&amp;";
    await client.command(["HSET", markup, markup, markup]);
    await visit(urlOf({ prefix: "<img" }), async (page) => {
      await region(page, "Keys").getByRole("link").click();
      await shows(detail(page), `${markup} ${markup} Edit`);
      for (const command of [`HGETALL "${markup}"`, `"${markup}"`]) {
        await field(page, "Redis command").fill(command);
        await page.keyboard.press("Enter");
        await shows(region(page, "Command"), command);
      }
      await shows(region(page, "Command"), `1# "${markup}" => "${markup}"`);
      await shows(region(page, "Command"), `unknown command '${markup}'`);
      expect(await page.locator("main img, main script, main b").count()).toBe(0);
    });
  });

  test("keys and values of any bytes survive an edit", async () => {
    const every = Uint8Array.from({ length: 256 }, (_, byte) => byte);
    const keys = ["", "..", " a+b%20#?&=/", '"quoted"', "\u202eabc", "\ufeffbom"].map((text) =>
      Buffer.from(text),
    );
    await client.createKeyspace("odd");
    const odd = await client.keyspace("odd");
    const all = [...keys, every].sort(Buffer.compare);
    for (const key of all) await odd.put(key, every);
    await visit(urlOf({ keyspace: "odd" }), async (page) => {
      await shows(region(page, "Keys"), '"\\xe2\\x80\\xaeabc"');
      for (const [index, key] of all.entries()) {
        const link = region(page, "Keys").getByRole("link").nth(index);
        await link.click();
        await link.and(page.locator("[aria-current]")).waitFor();
        await field(page, "Value").fill(`${await field(page, "Value").inputValue()}\\xff${index}`);
        await press(page, "Save");
        await shows(detail(page), "Saved");
        expect([...(await odd.get(key))!]).toEqual([...every, 0xff, 0x30 + index]);
      }
    });
  });

  test("an edit neither stores the quotes that the page has added, nor drops stored ones", async () => {
    await client.command(["HSET", "quotes", "empty", "", "padded", " a", "json", '"a"', "lines", "a\nb"]);
    await visit(urlOf({ key: "quotes" }), async (page) => {
      const edit = async (name: string, from: string | RegExp, to: string): Promise<void> => {
        await press(page, `Edit ${name}`);
        const input = field(page, "New value");
        await input.fill((await input.inputValue()).replace(from, to));
        await page.keyboard.press("Enter");
      };
      for (const [name, from, to, stored] of [
        ["empty", '""', '"a"', "a"],
        ["padded", " ", "", "a"],
        ["json", "a", "a ", '"a "'],
      ] as const) {
        await edit(name, from, to);
        await field(page, "New value").waitFor({ state: "detached" });
        expect(await client.command<string>(["HGET", "quotes", name])).toBe(stored);
      }
      await edit("lines", /$/, "c");
      await shows(detail(page), "type inside the quotes");
    });
  });

  test("pasted line breaks reach an element, and keep two commands apart", async () => {
    await client.command(["HSET", "pasted", "json", "{}"]);
    await visit(urlOf({ key: "pasted" }), async (page) => {
      const paste = async (text: string): Promise<void> => {
        await page.evaluate(`navigator.clipboard.writeText(${JSON.stringify(text)})`);
        await page.keyboard.press("ControlOrMeta+V");
      };
      await page.context().grantPermissions(["clipboard-write"]);
      await press(page, "Edit json");
      await field(page, "New value").and(page.locator(":focus")).waitFor();
      await page.keyboard.press("Escape");
      await page.getByRole("button", { name: "Edit json" }).and(page.locator(":focus")).press("Enter");
      await field(page, "New value").and(page.locator(":focus")).waitFor();
      await paste('{\n  "a": "b\\n"\n}');
      await page.keyboard.press("Enter");
      await becomes(["HGET", "pasted", "json"], '{\n  "a": "b\\n"\n}');

      await field(page, "Redis command").focus();
      const refusal = page.waitForEvent("dialog").then((dialog) => dialog.dismiss());
      await paste("DEL other\nGET pasted");
      await refusal;
      expect(await field(page, "Redis command").inputValue()).toBe("");
    });
  });

  test("siblings are shown until a save replaces them", async () => {
    await client.createKeyspace("buoys", { mode: "quorum", conflicts: "siblings" });
    const buoys = await client.keyspace("buoys");
    for (const value of ["red", "green"]) await buoys.put("light", value);
    await visit(urlOf({ keyspace: "buoys", key: "light" }), async (page) => {
      await shows(detail(page), "the newest of 2 siblings. Saving also replaces these: red");
      await field(page, "Value").fill("white");
      await press(page, "Save");
      await shows(detail(page), /^(?!.*siblings).*Saved/);
      expect((await buoys.getSiblings("light")).values).toHaveLength(1);
    });
  });

  test("a large value is shown in part, and cannot be saved", async () => {
    await client.put("large", "x".repeat(2 ** 20));
    await visit(urlOf({ key: "large" }), async (page) => {
      await shows(detail(page), "These are the first 256 KiB");
      expect(await page.getByRole("button", { name: "Save" }).count()).toBe(0);
    });
  });

  test("keys and elements come in pages, and the arrow keys move in the list", async () => {
    const names = Array.from({ length: 250 }, (_, index) => `page:${String(index).padStart(3, "0")}`);
    await client.putMany(names.map((name) => [name, ""]));
    await client.command(["RPUSH", "page:list", ...names]);
    await visit(urlOf({ prefix: "page:", key: "page:list" }), async (page) => {
      for (const pane of [region(page, "Keys"), detail(page)]) {
        await shows(pane, /page:000 .* page:099 (?!.*page:100)/);
        await press(pane, "Next");
        await shows(pane, /^(?!.*page:099).*page:100 .* page:199 /);
        await press(pane, "Next");
        await shows(pane, "page:249");
        await press(pane, "Previous");
        await shows(pane, "page:100");
      }
      await region(page, "Keys").getByRole("link").first().press("ArrowDown");
      await page.keyboard.press("Enter");
      await shows(detail(page), "page:101 Refresh");
    });
  });

  test("a leaderless keyspace is edited, and explain shows its replicas", async () => {
    await client.createKeyspace("carts", { mode: "quorum" });
    const carts = await client.keyspace("carts");
    await carts.put("ada", "apple", { ttlMs: 3_600_000 });
    await visit(urlOf({ keyspace: "carts", key: "ada" }), async (page) => {
      await field(page, "Value").fill("pear");
      await press(page, "Save");
      await shows(detail(page), "Saved");
      await page.getByText("Explain:").click();
      await shows(detail(page), "n1 value");
      expect([await carts.getText("ada"), (await carts.ttl("ada"))! <= 3_600_000]).toEqual(["pear", true]);
    });
  });

  test("the command box recalls commands, cancels a blocked one, and asks before a flush", async () => {
    await client.put("kept", "1");
    await visit(urlOf({}), async (page) => {
      const box = region(page, "Command");
      const run = async (line: string): Promise<void> => {
        await field(page, "Redis command").fill(line);
        await page.keyboard.press("Enter");
      };
      await run("incr visits");
      await shows(box, "(integer) 1");
      await page.keyboard.press("ArrowUp");
      await page.keyboard.press("Enter");
      await shows(box, "(integer) 2");
      await run("blpop nothing 0");
      await press(box, "Cancel");
      await shows(box, "(error) canceled");
      page.once("dialog", (dialog) => dialog.dismiss());
      await run("flushall");
      await run('get "kept');
      await shows(box, "is not closed");
      expect(await client.exists("kept")).toBe(true);
    });
  });

  test("a navigation before the first paint is followed", () =>
    visit(urlOf({}), async (page) => {
      await page.addInitScript(`addEventListener("DOMContentLoaded", () => {
        location.hash = "node";
        dispatchEvent(new Event("hashchange"));
        addEventListener("hashchange", (event) => event.stopImmediatePropagation());
      })`);
      await page.reload();
      await region(page, "Raft log").waitFor();
    }));

  test.each(["cluster", "keys", "keys?key=hash", "node"])("the view %s fits into 400 pixels", (view) =>
    visit(
      urlOf({}).replace("keys?", view),
      async (page) => {
        await page
          .locator(view === "keys" ? "li" : "td")
          .first()
          .waitFor();
        expect(await page.evaluate<number>("document.documentElement.scrollWidth")).toBeLessThanOrEqual(400);
      },
      400,
    ),
  );
});

import { expect, test } from "bun:test";
import { utf8 } from "../lib/bytes.ts";
import { quoteWithin, wrapped } from "./layout.ts";
import { entriesReply, shownText, valueReply } from "./reply.ts";
import { plainTable } from "./table.ts";

const TERMINAL = { tables: true, colors: false, columns: 40, rows: 5 };

test("long lines are broken between words, and facts stay in their column", () => {
  const text = "a sentence that is longer than twenty columns\nreplicas  n1 at a, n2 at b, n3 at c\nshort";
  expect(`\n${wrapped(text, 20)}\n`).toMatchInlineSnapshot(`
    "
    a sentence that is
      longer than twenty
      columns
    replicas  n1 at a,
              n2 at b,
              n3 at c
    short
    "
  `);
  expect(wrapped(text, undefined)).toBe(text);
});

test("a table leaves out optional columns, and the last column takes several lines", () => {
  const shown = (columns: number): string => {
    const table = plainTable(
      ["node", "address", "leads", "shards"],
      { columns },
      { right: [2], optional: [1] },
    );
    table.push(["n1", "127.0.0.1:7001", "12", "0-3, 5, 7, 9, 11, 13-15, 17, 19"]);
    table.push(["n2", "127.0.0.1:7002", "3", "4, 6, 8"]);
    return `\n${table.toString()}\n`;
  };
  expect(shown(80)).toMatchInlineSnapshot(`
    "
    node  address         leads  shards
    n1    127.0.0.1:7001     12  0-3, 5, 7, 9, 11, 13-15, 17, 19
    n2    127.0.0.1:7002      3  4, 6, 8
    "
  `);
  expect(shown(50)).toMatchInlineSnapshot(`
    "
    node  leads  shards
    n1       12  0-3, 5, 7, 9, 11, 13-15, 17, 19
    n2        3  4, 6, 8
    "
  `);
  expect(shown(30)).toMatchInlineSnapshot(`
    "
    node  leads  shards
    n1       12  0-3, 5, 7, 9, 11,
                 13-15, 17, 19
    n2        3  4, 6, 8
    "
  `);
});

test("a long value is cut, and shows its length", () => {
  expect(quoteWithin(utf8("grüße"), 7)).toBe('"grüße"');
  expect(quoteWithin(utf8("x".repeat(3000)), 30)).toBe(`"${"x".repeat(14)}…" (3000 bytes)`);
  const entries = [
    { key: utf8("a"), value: utf8("x".repeat(3000)) },
    { key: utf8("k".repeat(300)), value: utf8("1") },
  ];
  const lines = shownText(entriesReply(entries, false), TERMINAL).split("\n");
  expect(lines.every((line) => Bun.stringWidth(line) <= TERMINAL.columns)).toBe(true);
  expect(lines[1]).toEndWith("(3000 bytes)");
  expect(lines[2]).toEndWith('(300 bytes)  "1"');
});

test("get cuts a value that would fill the terminal, and never breaks one", () => {
  const words = valueReply(utf8("several words ".repeat(4)));
  expect(shownText(words, TERMINAL)).toBe(`"${"several words ".repeat(4)}"`);
  const large = shownText(valueReply(utf8("x".repeat(3000))), TERMINAL);
  expect(large).toMatch(/^"x+…" \(3000 bytes\)\nflotilla get --raw prints all of it\.$/);
  expect(shownText(valueReply(utf8("x".repeat(3000))), { tables: false, colors: false })).toHaveLength(3002);
});

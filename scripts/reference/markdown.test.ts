import { expect, test } from "bun:test";
import { anchor, blocks, code, list, table, text } from "./markdown.ts";

const html = (markdown: string): string => Bun.markdown.html(markdown).replaceAll("\n", "");

test.each([
  ["JSON.* and BF.*", "JSON.* and BF.*"],
  ["<host>:<port>", "&lt;host&gt;:&lt;port&gt;"],
  ["__keyspace@0__ and a_b_c", "__keyspace@0__ and a_b_c"],
  ["a ` b \\* [c](d)", "a ` b \\* [c](d)"],
  ["NX | XX, or `<a|*>`", "NX | XX, or <code>&lt;a|*&gt;</code>"],
])("a cell shows the text %s", (plain, shown) => {
  expect(html(table(["a", "b"], [[text(plain), "end"]]))).toContain(`<td>${shown}</td><td>end</td>`);
});

test.each(["NX | XX", "a`b", "`a``", "*"])("a cell shows the code %s", (literal) => {
  expect(html(table(["a"], [[code(literal)]]))).toContain(`<td><code>${literal}</code></td>`);
});

test("blocks leave out what is empty", () => {
  expect(blocks("# A", undefined, list([]), list(["b", "c"]))).toBe("# A\n\n- b\n- c");
});

test("an anchor drops punctuation", () => {
  expect(anchor("Pub/sub `CLIENT NO-EVICT`")).toBe("pubsub-client-no-evict");
});

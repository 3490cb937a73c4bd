/** A JSON document may be as large as a string. */
import { expect, test } from "bun:test";
import { stepLimitsOf } from "../../protocol/step-limits.ts";
import { STATE_OFFSET } from "../../src/data/collection-header.ts";
import { formatJson } from "../../src/data/json/format.ts";
import { rootOf } from "../../src/data/json/text.ts";
import { UNMETERED } from "../../src/data/work-meter.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { sizeOfAll } from "../../src/redis/commands/json-replies.ts";
import { eventually } from "../support/eventually.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { RespClient } from "../support/server/resp-client.ts";

const STEP_MIB = 19;
const BYTES_MAX = stepLimitsOf(STEP_MIB).bulkBytesMax - STATE_OFFSET;

test("every node edits, returns and searches a document at the limit", async () => {
  await using stack = new AsyncDisposableStack();
  const clients: RespClient[] = [];
  for (const { node, port } of await startMemoryNodes(2, { stepMib: STEP_MIB })) {
    stack.defer(() => node.stop());
    clients.push(stack.use(await RespClient.connect(port)));
  }
  const [first, second] = clients as [RespClient, RespClient];
  for (const client of clients)
    await eventually("the nodes know their limit", async () =>
      (await client.call("CONFIG", "GET", "proto-max-bulk-len")).endsWith(`${BYTES_MAX + STATE_OFFSET}`),
    );
  const documentOf = (n: number, text: string): string => JSON.stringify({ text, n });
  const text = "x".repeat(BYTES_MAX - documentOf(10, "").length);
  expect(await first.call(..."FT.CREATE index ON JSON SCHEMA $.n AS n NUMERIC".split(" "))).toBe("+OK");
  expect(await first.call("JSON.SET", "k", "$", documentOf(9, text))).toBe("+OK");
  expect(await second.call("JSON.NUMINCRBY", "k", "n", "1")).toBe("$2\r\n10");
  expect(await first.call("JSON.NUMINCRBY", "k", "n", "90")).toMatch(
    new RegExp(`at most ${BYTES_MAX} bytes.*raise --step-mib`),
  );
  for (const client of clients) {
    const reply = await client.call("JSON.GET", "k", "$");
    expect(reply === `$${BYTES_MAX + 2}\r\n[${documentOf(10, text)}]`, reply.slice(0, 200)).toBe(true);
    expect(await client.call("FT.SEARCH", "index", "@n:[10 10]", "NOCONTENT")).toBe("*2\r\n:1\r\n$1\r\nk");
  }
  expect(await first.call("RENAME", "k", "moved")).toBe("+OK");
  expect(await second.call("JSON.STRLEN", "moved", "text")).toBe(`:${text.length}`);
});

test("a reply may be twice as large as a large document", () => {
  const root = rootOf(utf8(`["${"x".repeat(33 * 2 ** 20)}"]`));
  const layout = { indent: utf8(" "), newline: utf8(""), space: utf8("") };
  expect(sizeOfAll([root])).toBe(root.end + "[]".length);
  expect(formatJson(root.text, layout, UNMETERED, root.text).length).toBe(root.end + " ".length);
  expect(() => sizeOfAll([root, root])).toThrow(`at most ${2 * root.end} bytes`);
});

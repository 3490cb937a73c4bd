import { expect, test } from "bun:test";
import { savedForms } from "../../test/support/saved-forms.ts";
import { splitLine } from "./quoting.ts";
import { scriptLines } from "./script-lines.ts";

async function* chunks(bytes: Buffer, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

const linesOf = (bytes: Buffer, size = 100) => Array.fromAsync(scriptLines(chunks(bytes, size)));

test.each([1, 2, 3, 100])("every encoding gives the same lines in chunks of size %i", async (size) => {
  const lines = ["put a café", "", 'put b "🚢\u2028"', "get a"];
  for (const form of savedForms(lines.join("\n"))) expect(await linesOf(form, size)).toEqual(lines);
});

test.each([
  ["Latin-1", Buffer.from("get a\nput a caf\xe9\n", "latin1")],
  ["truncated UTF-8", Buffer.from("get a\nput a é").subarray(0, -1)],
  ["truncated UTF-16", Buffer.from("get a\nput a bc", "utf16le").subarray(0, -1)],
  ["a lone surrogate", Buffer.from("get a\nput a \udc00", "utf16le")],
])("only the line with %s is refused", async (_, bytes) => {
  expect((await linesOf(bytes)).map((line) => splitLine(line).kind)).toEqual(["words", "malformed"]);
});

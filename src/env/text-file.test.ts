import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { savedForms } from "../../test/support/saved-forms.ts";
import { consoleLog } from "./console-log.ts";
import { SecretFile } from "./secret-file.ts";
import { readTextFile } from "./text-file.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-text-"));
afterAll(() => rmSync(directory, { recursive: true }));

function saved(name: string, content: string | Uint8Array): string {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
}

const SECRET = "0123456789abcdef".repeat(2);
const secretsIn = (content: Uint8Array) =>
  new SecretFile(saved("secret", content), consoleLog("error")).read();

test("every encoding and line ending gives the same text", () => {
  for (const form of savedForms("café\n🚢\n")) expect(readTextFile(saved("text", form))).toBe("café\n🚢\n");
  expect(readTextFile(saved("text", "\ufeffa\r\n\ufeffb\r\n"))).toBe("a\nb\n");
});

test("a missing or endless file is refused", () => {
  expect(() => readTextFile(join(directory, "none"))).toThrow(/^cannot read .*none: ENOENT/);
  expect(() => readTextFile("/dev/zero")).toThrow("larger than 16 MiB");
});

test("nodes accept each other's secret however its file was saved", () => {
  const nodes = [SECRET, `${SECRET}\n`].flatMap(savedForms).map(secretsIn);
  for (const accepted of nodes)
    expect(nodes.map(([used]) => used!).filter((used) => !accepted.includes(used))).toEqual([]);
});

test("secrets that version 0.2.0 accepted keep their value", () => {
  expect(secretsIn(Buffer.from(`a\0\xff\r${SECRET}`, "latin1"))).toEqual([`a\0\ufffd\r${SECRET}`]);
  expect(secretsIn(Buffer.from("x".repeat(32), "utf16le"))[0]).toBe("x\0".repeat(32));
});

test("a short secret is refused in every encoding", () => {
  for (const form of savedForms("short\n")) expect(() => secretsIn(form)).toThrow("less than 32 characters");
});

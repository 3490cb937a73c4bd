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

test("a secret is the same however its file was saved", () => {
  for (const form of [SECRET, `${SECRET}\n`].flatMap(savedForms)) expect(secretsIn(form)).toEqual([SECRET]);
  expect(secretsIn(Buffer.from(`${SECRET}\r\n\r\n${SECRET}2\r\n`))).toEqual([SECRET, `${SECRET}2`]);
});

test("a short secret is refused in every encoding", () => {
  for (const form of savedForms("short\n")) expect(() => secretsIn(form)).toThrow("less than 32 characters");
});

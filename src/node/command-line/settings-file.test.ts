import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../../../test/house/source-files.ts";
import { NODE_SETTINGS, type SettingKey } from "../../settings/node-settings.ts";
import { flagOf } from "../../settings/setting.ts";
import { parseNodeConfig } from "./node-arguments.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-settings-"));
afterAll(() => rmSync(directory, { recursive: true }));

/** The configuration that a file results in, or the error. */
function read(content: string | Uint8Array) {
  const path = join(directory, "node.toml");
  writeFileSync(path, content);
  const parsed = parseNodeConfig(["--config", path]);
  return parsed.kind === "run" ? parsed.config : parsed.text.replace(`${path}`, "FILE");
}

const SAMPLE = /^## Configuration$.*?^```toml\n(.*?)^```$/ms.exec(
  readFileSync(join(ROOT, "docs/deployment.md"), "utf8"),
)![1]!;
const utf16 = (text: string): Buffer => Buffer.from(text, "utf16le");

test("the sample in the documentation is valid", () => {
  expect(read(SAMPLE)).toMatchObject({
    id: "n1",
    port: 7001,
    labels: { host: "rack1" },
  });
});

test("the name of every setting's flag is a key of the file", () => {
  const isUnknown = (key: string): boolean => String(read(`${key} = "1"`)).includes("unknown key");
  const flags = Object.keys(NODE_SETTINGS).map((key) => flagOf(key as SettingKey));
  expect([...flags, "prot"].filter(isUnknown)).toEqual(["prot"]);
});

test.each<[string, string | Uint8Array]>([
  ["UTF-8 with a byte order mark", `\ufeff${SAMPLE}`],
  ["UTF-16 of Windows", utf16(`\ufeff${SAMPLE}`)],
  ["UTF-16 without a byte order mark", utf16(SAMPLE)],
  ["big-endian UTF-16", utf16(`\ufeff${SAMPLE}`).swap16()],
  ["line ends of Windows", SAMPLE.replaceAll("\n", "\r\n")],
  ["line ends of old systems", SAMPLE.replaceAll("\n", "\r")],
  ["a comment in Latin-1", Buffer.from(`# für n1\n${SAMPLE}`, "latin1")],
  ["a table [node]", `[node]\n${SAMPLE}`],
  ["a table [Node]", `[Node]\n${SAMPLE}`],
  ["keys in capitals", SAMPLE.replaceAll(/^[a-z-]+(?= =)/gm, (key) => key.toUpperCase())],
  ["keys with underscores", SAMPLE.replaceAll(/^[a-z-]+(?= =)/gm, (key) => key.replaceAll("-", "_"))],
  ["keys in camel case", SAMPLE.replaceAll(/-([a-z])(?=[a-z-]* =)/g, (_, letter) => letter.toUpperCase())],
  ["a code fence", `\`\`\`toml\n${SAMPLE}\`\`\`\n`],
  ["special spaces", SAMPLE.replaceAll(" =", "\u00a0=\u3000")],
  ["curly quotes", SAMPLE.replaceAll(/^([a-z-]+ = )"([^"\n]*)"/gm, "$1“$2”")],
  ["numbers as text", SAMPLE.replaceAll(/ = (\d+)/g, ' = "$1"')],
  ["words in capitals", SAMPLE.replace('"info"', '"INFO"')],
])("%s makes no difference", (_, content) => {
  expect(read(content)).toEqual(read(SAMPLE));
});

test("lists can be arrays, and pairs tables", () => {
  const peers = { members: [{ address: "a:1" }, { address: "b:2" }], labels: { host: "h", zone: "z" } };
  expect(read('id = "n1"\npeers = ["n1=a:1", "n2=b:2"]\nlabel = ["host=h", "zone=z"]')).toMatchObject(peers);
  expect(read('id = "n1"\n[peers]\nn1 = "a:1"\nn2 = "b:2"\n[label]\nhost = "h"\nzone = "z"')).toMatchObject(
    peers,
  );
});

test.each([
  ['id = "n1"\nprot = 7001', "FILE: unknown key prot; did you mean port?"],
  ['id = "n1"\nport = 1\nPort = 2', "FILE: port is there twice"],
  ['id = "n1"\nport = 1979-05-27', "FILE: port must be a string or a number, as after --port"],
  ['id = "n1"\n[tls]\ncrt = "a.crt"', "FILE: unknown key tls-crt; did you mean tls-cert?"],
  ['id = "n1"\nrequire-tls = "yes"', 'FILE: require-tls must be true or false, found "yes"'],
  [
    Buffer.from('id = "n1"\ndata = "f\xfcr"', "latin1"),
    "FILE: data has characters that are not UTF-8: save the file as UTF-8",
  ],
])("what can't be read is explained (%#)", (content, message) => {
  expect(read(content)).toStartWith(message);
});

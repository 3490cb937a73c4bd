import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "../../test/support/temporary-directory.ts";
import { utf8 } from "../lib/bytes.ts";
import { connectSettings } from "./connect-options.ts";

const ca = "-----BEGIN CERTIFICATE-----";

function settingsOf([target, more]: readonly unknown[]): object {
  const { options, database } = connectSettings(target, more, { FLOTILLA_ADDR: "fallback:1" });
  return { ...options, database };
}

test.each<[unknown[], object]>([
  [[], { addresses: ["fallback:1"] }],
  [[{ sessions: false }], { addresses: ["fallback:1"], sessions: false }],
  [["a:1, b:2"], { addresses: ["a:1", "b:2"] }],
  [[["a:1", "[::1]:2"]], { addresses: ["a:1", "[::1]:2"] }],
  [
    [{ addresses: "a:1", connectTimeoutMs: "50", quietMs: null }],
    { addresses: ["a:1"], connectTimeoutMs: 50 },
  ],
  [[{ addresses: ["redis://a:1/2", "redis://b/2"] }], { addresses: ["a:1", "b:6379"], database: "2" }],
  [["flotilla://a,[::1]/orders"], { addresses: ["a:7001", "[::1]:7001"], database: "orders" }],
  [[new URL("redis://:secret@a:1/")], { addresses: ["a:1"], password: utf8("secret") }],
  [["redis://app@a:1"], { addresses: ["a:1"], user: "app", password: utf8("") }],
  [
    ["REDISS://%61pp:p%40,@:/%@a:1"],
    { addresses: ["a:1"], tls: true, user: "app", password: utf8("p@,@:/%") },
  ],
  [
    ["rediss://:old@a:1", { tls: { ca }, password: "new" }],
    { addresses: ["a:1"], tls: { ca }, password: utf8("new") },
  ],
])("connect accepts %j", (args, settings) => {
  expect(settingsOf(args)).toEqual({ tls: false, ...settings });
});

test.each<[unknown[], string]>([
  [["localhost"], 'addresses must be host:port or a URL, found string "localhost"'],
  [[7001], "found number 7001"],
  [[{ addresses: [] }], "found an empty list"],
  [[{ host: "a", port: 1 }], 'unknown option "host"; did you mean addresses?'],
  [["a:1", { username: "app" }], 'unknown option "username"; did you mean user?'],
  [["a:1", { user: "app" }], "the option user needs a password"],
  [["a:1", { tls: { rejectUnauthorized: false } }], 'unknown option "rejectUnauthorized"'],
  [["a:1", { addresses: "b:1" }], "both name the nodes"],
  [[["a:1", "b"]], 'found string "b"'],
  [["app:secret@a:1"], "found a string of another form"],
  [["http://app:secret@a:1"], "must be flotilla, redis or rediss, found http"],
  [["redis://app:secret@a:70000"], "found an invalid host or port"],
  [["redis://a:1?password=secret"], "found a query"],
  [[["redis://a:1", "rediss://b:1"]], "URLs that differ only in host and port"],
  [["rediss://a:1", { tls: false }], "tls must be enabled"],
  [["a:1", { tls: { ca: "secret.pem" } }], "tls.ca must be the content of a PEM file"],
  [["a:1", { password: ["secret"] }], "password must be a string or a Uint8Array, found Array"],
  [["a:1", { requestTimeoutMs: "5s" }], "requestTimeoutMs must be a number of milliseconds"],
  [["a:1", { sessionWindow: 0 }], "sessionWindow must be a whole number"],
])("connect rejects %j without showing a secret", (args, message) => {
  expect(() => settingsOf(args)).toThrow(message);
  expect(() => settingsOf(args)).not.toThrow("secret");
});

test("the variables of the command line tool apply only if the arguments name no cluster", () => {
  using directory = temporaryDirectory();
  const path = join(directory.path, "ca.crt");
  const variables = {
    FLOTILLA_ADDR: "a:1",
    FLOTILLA_USER: "ada",
    FLOTILLA_PASSWORD: "pw",
    FLOTILLA_TLS_CA: path,
  };
  const optionsOf = (target?: unknown, more = {}): object =>
    connectSettings(target, undefined, { ...variables, ...more }).options;
  expect(optionsOf).toThrow("FLOTILLA_TLS_CA: cannot read");
  writeFileSync(path, ca);
  expect(optionsOf()).toEqual({ addresses: ["a:1"], user: "ada", password: "pw", tls: { ca } });
  expect(optionsOf("b:2")).toEqual({ addresses: ["b:2"], tls: false });
  expect(optionsOf({ user: "bob", tls: false })).toMatchObject({ user: "bob", password: "pw", tls: false });
  expect(optionsOf(undefined, { FLOTILLA_ADDR: "redis://:own@a:1" })).toEqual({
    addresses: ["a:1"],
    password: utf8("own"),
    tls: { ca },
  });
  expect(() => optionsOf(undefined, { FLOTILLA_PASSWORD: "" })).toThrow("needs FLOTILLA_PASSWORD");
});

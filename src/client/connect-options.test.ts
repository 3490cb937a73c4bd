import { expect, test } from "bun:test";
import { utf8 } from "../lib/bytes.ts";
import { connectSettings } from "./connect-options.ts";

const ca = "-----BEGIN CERTIFICATE-----";

function settingsOf([target, more]: readonly unknown[]): object {
  const { options, database } = connectSettings(target, more, "fallback:1");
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

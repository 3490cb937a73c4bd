import { expect, test } from "bun:test";
import { parseRedisUrl, type RedisUrl } from "./redis-url.ts";

test.each<[string, Partial<RedisUrl>]>([
  ["redis://cache", { address: { host: "cache", port: 6379 }, isEncrypted: false, database: undefined }],
  ["REDISS://[::1]:7000/3", { address: { host: "::1", port: 7000 }, isEncrypted: true, database: 3 }],
  ["valkey://cache/", { database: undefined, user: undefined, password: undefined }],
  ["redis://ann:p%40ss@cache/0", { user: "ann", password: "p@ss", database: 0 }],
  ["redis://:a@b/c#d?e:100%@cache", { user: undefined, password: "a@b/c#d?e:100%" }],
  ["redis://secret@cache", { user: undefined, password: "secret" }],
])("%s is understood", (url, expected) => {
  expect(parseRedisUrl(url)).toMatchObject(expected);
});

test.each([
  "redis://",
  "redis://ann:secret",
  "redis://:secret@cache:99999",
  "redis://cache/secret",
  "redis://cache?password=secret",
  "redis://cache:6379?db=0&password=top@secret",
])("%s is refused without being quoted", (url) => {
  expect(() => parseRedisUrl(url)).toThrow(/^the URL must have the form (?!.*secret)/);
});

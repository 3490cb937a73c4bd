import { expect, test } from "bun:test";
import { withoutUrlPassword } from "./url-password.ts";

test.each(["app:secret", "secret", ":a/b c", "app:a@b", "app:a://b", "a/b"])(
  "%s is hidden",
  (credentials) => {
    expect(withoutUrlPassword(`needs s3://bucket/prefix, found "redis://${credentials}@[::1]:6379"`)).toBe(
      'needs s3://bucket/prefix, found "redis://(redacted)@[::1]:6379"',
    );
  },
);

test("a key of S3 is hidden, also with a slash", () => {
  expect(withoutUrlPassword("s3://id:a/b@bucket/prefix")).toBe("s3://(redacted)@bucket/prefix");
});

test.each([
  ['"redis://host:1?db=0&password=a/b"', '"redis://host:1?db=0&password=(redacted)"'],
  ["redis://host?password=a@b", "redis://host?password=(redacted)"],
  ['found "redis://host?password=a"b".', 'found "redis://host?password=(redacted)".'],
  ["redis://app:secret@host?password=a@b", "redis://(redacted)@host?password=(redacted)"],
  ["redis://app:a&password=b@host", "redis://(redacted)@host"],
  ['{"url":"redis://host?password=a","n":1}', '{"url":"redis://host?password=(redacted)","n":1}'],
  ["s3://id:7/secret@bucket", "s3://(redacted)@bucket"],
  ["https://app:123/secret@host", "https://(redacted)@host"],
  ["redis:/:secret@host", "redis://(redacted)@host"],
  ["valkey:/:secret@host", "valkey://(redacted)@host"],
  ["redis//:secret@host", "redis://(redacted)@host"],
  [
    "https://app:secret@host/a script: 1f, on @user_script:1.",
    "https://(redacted)@host/a script: 1f, on @user_script:1.",
  ],
])("the password of %s is hidden", (text, shown) => {
  expect(withoutUrlPassword(text)).toBe(shown);
});

test.each([
  "ada@example.org",
  "@ redis://host",
  "s3://bucket/ada@host",
  "redis://[[user]:password@]host",
  '["https://example.org/a","ada@example.org"]',
  "no page http://host:80/a script: 1f, on @user_script:1.",
  "no page http://host:80/a for ada@example.org",
  "/var/lib/redis//dump@1.rdb",
  "redis://host script: f, on @user_function:1.",
])("%s stays", (text) => {
  expect(withoutUrlPassword(text)).toBe(text);
});

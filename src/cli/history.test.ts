import { expect, test } from "bun:test";
import { mayContainSecret } from "./history.ts";

test.each([
  "user set bob on >hunter2",
  'USER SET bob "<hunter 2',
  "usr set bob '>hunter2'",
  `user set bob #${"a".repeat(64)}`,
  "user set bob --new-password hunter2",
  "ACL SETUSER bob >hunter2",
  "AUTH hunter2",
  '"auth" bob hunter2',
  "2 redis auth hunter2",
  "hello 3 auth bob hunter2",
  "config set requirepass hunter2",
  "atuh hunter2",
  "login bob hunter2",
  "config set primaryauth hunter2",
  "config set tls-key-file-pass hunter2",
  "sentinel set main auth-pass hunter2",
  "connect --token=hunter2",
  "hset app db_password hunter2",
  'connect "redis://bob:hunter 2@localhost"',
  "redis-cli -a hunter2",
  "connect redis://bob:hunter2@localhost",
])("%s stays out of the history", (line) => {
  expect(mayContainSecret(line)).toBe(true);
});

test.each([
  'put page "<p>"',
  "put auth on",
  "use auth",
  "require auth on",
  "hgetall token:1",
  "user list",
  "user set bob ~app:* --new-password",
])("%s is kept", (line) => {
  expect(mayContainSecret(line)).toBe(false);
});

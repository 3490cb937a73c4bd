import { expect, test } from "bun:test";
import { utf8 } from "../../lib/bytes.ts";
import { ADD_PASSWORD, newUser, type User } from "../../security/user.ts";
import { afterChange } from "../../security/user-facts.ts";
import { lineOf } from "../../security/user-text.ts";
import { ARGON2, PasswordChecks } from "./password-checks.ts";
import { prepareUserChange } from "./user-change.ts";

const passwords = new PasswordChecks({
  ...ARGON2,
  hash: (password) => Bun.password.hash(password, { algorithm: "argon2id", memoryCost: 8, timeCost: 1 }),
});

async function change(user: User, ...rules: string[]): Promise<User> {
  const request = { kind: "changeUser", user: user.name, rules, forwarded: false } as const;
  const prepared = await prepareUserChange(request, user, { known: [], passwords });
  if (prepared.kind === "error") throw new Error(prepared.message);
  return afterChange([user], user.name, prepared.rules)[0]!;
}

test("a password is stored once, however often it is added", async () => {
  const user = await change(newUser("app"), ">old", ">old");
  expect(user.passwords).toHaveLength(1);
  expect((await change(user, ">old")).passwords).toEqual(user.passwords);
  expect((await change(user, "reset", ">old")).passwords).toEqual(user.passwords);
  await expect(change(user, "<old", "<old")).rejects.toThrow("does not exist");
});

test("all hashes that version 0.2.0 stored for a password are removed together", async () => {
  const hashes = await Promise.all(["old", "new", "old"].map((password) => passwords.hash(utf8(password))));
  const [user] = afterChange(
    [],
    "app",
    hashes.map((hash) => ADD_PASSWORD + hash),
  );
  expect((await change(user!, "<old")).passwords).toEqual([hashes[1]!]);
  expect((await change(user!, ">old")).passwords).toEqual(hashes.slice(0, 2));
});

test("a name and a pattern that only version 0.2.0 accepted still load, and are listed on one line", async () => {
  const [user] = afterChange([], "a\x1b", ["~a\nuser fake"]);
  expect(lineOf(await change(user!, "on"))).toBe(
    "user a\x1b on ~a\\u000auser\\u0020fake resetchannels -@all",
  );
});

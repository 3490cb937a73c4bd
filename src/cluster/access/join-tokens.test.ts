import { expect, test } from "bun:test";
import { utf8 } from "../../lib/bytes.ts";
import { sha256 } from "../../lib/sha256.ts";
import { JoinTokens } from "./join-tokens.ts";

test("a used token authenticates for five more minutes, but never after it has expired", () => {
  let minute = 0;
  const tokens = new JoinTokens({ wallMs: () => minute * 60_000 });
  const token = (name: string, expiry: number) => ({ hash: sha256(name), expiresAtMs: expiry * 60_000 });
  const unused = token("unused", 60);
  const acceptedAt = (time: number): string[] => {
    minute = time;
    // Every change of the metadata repeats the list.
    tokens.learn([unused]);
    return ["unused", "used", "old", "unknown"].filter((name) => tokens.accepts(utf8(name)));
  };
  tokens.learn([unused, token("used", 60), token("old", 12)]);
  expect(acceptedAt(10)).toEqual(["unused", "used", "old"]);
  expect(acceptedAt(14)).toEqual(["unused", "used"]);
  expect(acceptedAt(15)).toEqual(["unused"]);
  expect(acceptedAt(60)).toEqual([]);
});

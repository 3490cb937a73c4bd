import { expect, test } from "bun:test";
import { shardRange } from "../../protocol/shard-range.ts";
import { decodeToken, encodeToken, tokenMaker } from "./token.ts";

const CONTENT = {
  history: "0-5f3a9c01d2e4",
  positions: [
    { shards: shardRange(0, 32), index: 812, offset: 3 },
    { shards: shardRange(32, 1024), index: 9, offset: 0 },
  ],
};
const TOKEN = "0.32-812-3.992-9-0.0-5f3a9c01d2e4";

test("a token keeps its format, because programs store it", () => {
  expect(encodeToken(CONTENT)).toBe(TOKEN);
  expect(decodeToken(`${TOKEN}\r\n`)).toEqual(CONTENT);
  expect(tokenMaker(CONTENT, 1)(10, 2)).toBe("0.32-812-3.992-10-2.0-5f3a9c01d2e4");
});

test("no truncated token is valid", () => {
  for (let length = 0; length < TOKEN.length; length++)
    expect(decodeToken(TOKEN.slice(0, length))).toBeUndefined();
});

test.each(["1.1024-1-0", "0.0-1-0", "0.1-1", "0.1-9999999999999999-0", "0"])("%s is no position", (text) => {
  expect(decodeToken(`${text}.0-5f3a9c01d2e4`)).toBeUndefined();
});

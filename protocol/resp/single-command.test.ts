import { expect, test } from "bun:test";
import { FIXED_LIMITS } from "../step-limits.ts";
import { RespReader } from "./resp.ts";
import { encodeCommand, fitsRespLimits } from "./single-command.ts";

test("a command fits until its encoding exceeds the limit, and a node then reads it", () => {
  const { bulkBytesMax, commandBytesMax } = FIXED_LIMITS;
  const endingWith = (last: number) =>
    [0, 1, 9, 10, 99, 100, 999, 1000, bulkBytesMax, last].map((length) => new Uint8Array(length));
  const longest = bulkBytesMax + commandBytesMax - encodeCommand(endingWith(bulkBytesMax)).length;
  expect(fitsRespLimits(endingWith(longest), FIXED_LIMITS)).toBe(true);
  expect(fitsRespLimits(endingWith(longest + 1), FIXED_LIMITS)).toBe(false);
  const reader = new RespReader();
  reader.push(encodeCommand(endingWith(longest)));
  expect(reader.next()).toHaveLength(10);
});

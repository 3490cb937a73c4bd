import { expect, test } from "bun:test";
import { IDLE_HOLDER, memoryAccount } from "../../../../test/support/memory-account.ts";
import { USE } from "../../../memory/uses.ts";
import { PART_BYTES } from "../../../search/results.ts";
import type { CommandContext } from "../context.ts";
import { ReplyMemory } from "./reply-memory.ts";

test("a growing search leaves the reserve to small requests", () => {
  const account = memoryAccount(400 * PART_BYTES, { endOfTurn() {} });
  account.add(USE.requests, account.maxBytes);
  const memory = account.open(IDLE_HOLDER);
  const reserve = (bytes: number): boolean => {
    memory.add(USE.replies, bytes);
    return true;
  };
  const search = new ReplyMemory({ memory, reserve } as CommandContext);
  while (memory.waiting === 0) {
    search.add(9 * PART_BYTES);
    void search.request(PART_BYTES);
  }
  expect(account.open(IDLE_HOLDER).fits(PART_BYTES)).toBe(true);
});

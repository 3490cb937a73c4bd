import { expect, test } from "bun:test";
import { shardId } from "../../../protocol/ids.ts";
import { laggingLeader } from "../../../test/support/replica/lagging-leader.ts";
import { utf8 } from "../../lib/bytes.ts";

const KEY = utf8("k");

test("a key that a compacted transaction writes before and after a flush stays in the expiry index", () => {
  const { run, apply, expire, clock, events } = laggingLeader();
  const deadline = clock.nowMs + 10;
  run((transaction) => transaction.put(KEY, KEY, deadline, "set"));
  run((transaction) => {
    for (let i = 0; i < 3; i++) transaction.put(KEY, new Uint8Array(4_000_000), deadline, "set");
    transaction.clear(shardId(1));
    transaction.put(KEY, new Uint8Array(4_000_000), deadline, "set");
    transaction.reserve(0);
  });
  apply();
  clock.nowMs = deadline;
  expire();
  apply();
  expect(events.at(-1)).toBe("expired");
});

import { expect, test } from "bun:test";
import { memoryAccount } from "../../test/support/memory-account.ts";
import { DeferredReads } from "./deferred-reads.ts";

test.each([
  [1000, false],
  [1001, true],
])(
  "a read that has reserved 1000 bytes returns %d to a full output, and is dropped: %p",
  (bytes, isDropped) => {
    const holder = { movedBytes: 0, queuedBytes: 0, awaitsClient: false, disconnect() {} };
    const reads = new DeferredReads(memoryAccount().open(holder), () => {});
    const get = { kind: "get", key: new Uint8Array(1), consistency: "linearizable" } as const;
    const respond = (length: number) =>
      reads.defers(
        0,
        get,
        { kind: "value", value: new Uint8Array(length), ageMs: 0 },
        reads.answered(0),
        false,
      );
    expect(respond(1000)).toBe(true);
    expect(reads.take(0)).toBe(get);
    expect(respond(bytes)).toBe(isDropped);
  },
);

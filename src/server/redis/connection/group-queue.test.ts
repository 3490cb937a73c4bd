import { expect, test } from "bun:test";
import { GroupMap } from "../cluster/group-map.ts";
import { GroupQueue } from "./group-queue.ts";
import type { PendingCommand } from "./pending-command.ts";

const writeAt = (position: number) =>
  ({ position, writes: true, bytes: 1, scripts: [] }) as unknown as PendingCommand;

test("the unexecuted rest of a batch precedes the commands that arrived meanwhile", () => {
  const queue = new GroupQueue(writeAt(0));
  queue.add(writeAt(1));
  const batch = queue.take();
  queue.add(writeAt(2));
  queue.putBack(batch.slice(1));
  queue.replied();
  expect(queue.take().map(({ position }) => position)).toEqual([1, 2]);
});

/**
 * The positions of the first batch after a split. A word is the new group of a write, and `s` marks a script
 * with its first key there.
 */
function batchAfterSplit(commands: string): number[] {
  const [first, ...rest] = commands.split(" ").map((word, position) => {
    const homeKey = word.endsWith("s") ? new Uint8Array(1) : undefined;
    const pending = {
      position,
      homeKey,
      writes: true,
      bytes: 1,
      scripts: [],
      groupIn: () => Number(word[0]),
    };
    return pending as unknown as PendingCommand;
  });
  const queue = new GroupQueue(first!);
  for (const pending of rest) queue.add(pending);
  return queue.takeAfterSplit(new GroupMap(1)).map(({ position }) => position);
}

test("after a split, a batch skips the writes of other groups, but no command overtakes a script or is overtaken by one", () => {
  expect(batchAfterSplit("0 1 0")).toEqual([0, 2]);
  expect(batchAfterSplit("0 1s 0")).toEqual([0]);
  expect(batchAfterSplit("0 1 0s")).toEqual([0]);
  expect(batchAfterSplit("0s 1 0")).toEqual([0, 1, 2]);
});

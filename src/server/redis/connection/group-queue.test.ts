import { expect, test } from "bun:test";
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

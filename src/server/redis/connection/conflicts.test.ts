import { expect, test } from "bun:test";
import { utf8 } from "../../../lib/bytes.ts";
import { findCommand } from "../commands/command-table.ts";
import { ConflictTracker } from "./conflicts.ts";
import { PendingCommand } from "./pending-command.ts";

function commandOf(name: string, keys: readonly string[]): PendingCommand {
  return new PendingCommand(
    findCommand(utf8(name))!,
    [name, ...keys].map((word) => utf8(word)),
  );
}

test("a search for conflicts does not visit the pending commands", () => {
  const pending = Array.from({ length: 100 }, (_, i) =>
    commandOf(
      "del",
      Array.from({ length: 10 }, (_, j) => `key:${i}:${j}`),
    ),
  );
  let visits = 0;
  const tracker = new ConflictTracker("queued", {
    some: (matches) => pending.some((command) => ++visits > 0 && matches(command)),
    groupOf: () => 0,
  });
  for (const command of pending) {
    expect(tracker.sharesKeyWith(command)).toBe(false);
    tracker.add(command);
  }
  const read = commandOf("mget", ["other", "key:99:9"]);
  expect(tracker.conflictsWith(read)).toBe(true);
  tracker.remove(pending[99]!);
  expect(tracker.conflictsWith(read)).toBe(false);
  expect(visits).toBe(0);
});

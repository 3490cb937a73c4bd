import { expect, test } from "bun:test";
import { eventsIn, outcomeOf } from "./outcome.ts";

test("an acknowledged job that has not run is lost, dropped or stored", () => {
  const lines = [
    ...[1, 2, 3, 4, 5, 10].map((number) => `acknowledged job-${number}`),
    ...[2, 3, 4, 5, 5, 6].map((number) => `received job-${number}`),
    ...[4, 5, 5].map((number) => `ran job-${number}`),
  ];
  const contents = new Map([
    ["queue", "job-10,job-5"],
    ["unacked", '{"args": ["job-3"]}'],
  ]);
  expect(outcomeOf(eventsIn(`${lines.join("\n")}\n`), contents)).toEqual({
    acknowledged: 6,
    lost: ["job-1"],
    dropped: ["job-2"],
    stored: { queue: ["job-10"], unacked: ["job-3"] },
    repeated: ["job-5"],
  });
});

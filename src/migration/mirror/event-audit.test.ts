import { expect, test } from "bun:test";
import { EventAudit } from "./event-audit.ts";

function infoOf(changes: number | undefined, calls: Readonly<Record<string, number>>): string {
  const lines = Object.entries(calls).map(([name, count]) => `cmdstat_${name}:calls=${count},failed_calls=0`);
  if (changes !== undefined) lines.push(`rdb_changes_since_last_save:${changes}`);
  return ["role:master", "rdb_last_save_time:1", ...lines].join("\r\n");
}

test.each<[string, number | undefined, Record<string, number>, string[], string | undefined]>([
  ["each write has its event", 9, { setex: 1, sadd: 1, get: 5 }, ["set", "expire", "sadd"], undefined],
  ["a subcommand has its event", 1, { "xgroup|create": 1 }, ["xgroup-create"], undefined],
  ["a write has changed nothing", 1, { set: 3 }, ["set"], undefined],
  ["an event is lost", 2, { set: 2 }, ["set"], "set"],
  ["another event does not replace it", 2, { setex: 1, hset: 1 }, ["set", "expire"], "hset"],
  ["the server does not count its changes", undefined, { set: 2 }, ["set"], "set"],
])("%s", (_, changes, calls, events, suspect) => {
  const audit = new EventAudit();
  for (const event of events) audit.note(event);
  audit.beginEnding();
  expect(audit.end(infoOf(changes && 0, {}), infoOf(changes, calls))).toBe(suspect);
});

test("an event that overtakes INFO counts once, and a surplus is forgotten", () => {
  const audit = new EventAudit();
  const infos = [0, 1, 2].map((sets) => infoOf(3 + sets, { mset: 1, set: sets }));
  for (const event of ["set", "set", "set"]) audit.note(event);
  audit.beginEnding();
  audit.note("set");
  expect(audit.end(infoOf(0, {}), infos[0]!)).toBeUndefined();
  audit.beginEnding();
  expect(audit.end(infos[0]!, infos[1]!)).toBeUndefined();
  audit.beginEnding();
  expect(audit.end(infos[1]!, infos[2]!)).toBe("set");
});

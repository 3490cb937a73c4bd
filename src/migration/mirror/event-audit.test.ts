import { expect, test } from "bun:test";
import { utf8 } from "../../lib/bytes.ts";
import { EventAudit } from "./event-audit.ts";
import { OWN_PREFIX } from "./store.ts";

const KEY = utf8("k");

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
  ["each key of an MSET has its event", 3, { mset: 1, set: 1 }, ["set", "set", "set"], undefined],
  ["an event of an MSET is lost", 3, { mset: 1 }, ["set", "set"], "mset"],
  ["an MSET does not replace an event", 3, { mset: 1, set: 1 }, ["set", "set"], "mset"],
  ["an event of a DEL is lost", 2, { del: 1 }, ["del"], "del"],
  ["a time to live does not replace an EXPIRE", 2, { set: 1, expire: 1 }, ["set", "expire"], "expire"],
  ["the last pop does not replace a DEL", 2, { lpop: 1, getdel: 1 }, ["lpop", "del"], "getdel"],
  ["an LMOVE does not replace a push", 2, { lmove: 1, lpush: 1 }, ["lpush", "rpop"], "lpush"],
  ["both keys of a RENAME have their events", 1, { rename: 1 }, ["rename_from", "rename_to"], undefined],
  ["the old name of a RENAME is lost", 1, { rename: 1 }, ["rename_to"], "rename"],
  ["an LTRIM without an effect explains no change", 1, { ltrim: 1, set: 1 }, ["ltrim"], "set"],
])("%s", (_, changes, calls, events, suspect) => {
  const audit = new EventAudit();
  for (const event of events) audit.note(event, KEY);
  audit.beginEnding();
  expect(audit.end(infoOf(changes && 0, {}), infoOf(changes, calls))).toBe(suspect);
});

test("an event that overtakes INFO counts once, and a surplus is forgotten", () => {
  const audit = new EventAudit();
  const infos = [0, 1, 2].map((sets) => infoOf(3 + sets, { mset: 1, set: sets }));
  for (const event of ["set", "set", "set"]) audit.note(event, KEY);
  audit.beginEnding();
  audit.note("set", KEY);
  expect(audit.end(infoOf(0, {}), infos[0]!)).toBeUndefined();
  audit.beginEnding();
  expect(audit.end(infos[0]!, infos[1]!)).toBeUndefined();
  audit.beginEnding();
  expect(audit.end(infos[1]!, infos[2]!)).toBe("set");
});

test("the deletions of the probe key need no count of changes", () => {
  const audit = new EventAudit();
  for (const event of ["sadd", "del"]) audit.note(event, utf8(`${OWN_PREFIX}probe:1`));
  expect(audit.end(infoOf(undefined, {}), infoOf(undefined, { sadd: 1, del: 1 }))).toBeUndefined();
});

test("a DEL that overtakes INFO may have several keys in the next period", () => {
  const audit = new EventAudit();
  audit.beginEnding();
  audit.note("del", KEY);
  expect(audit.end(infoOf(0, {}), infoOf(0, {}))).toBeUndefined();
  audit.beginEnding();
  expect(audit.end(infoOf(0, {}), infoOf(2, { del: 1 }))).toBe("del");
});

test("the pop of a client that was blocked does not replace an event", () => {
  const audit = new EventAudit();
  for (const event of ["rpush", "lpop"]) audit.note(event, KEY);
  const before = `${infoOf(0, { blpop: 1 })}\r\nblocked_clients:1`;
  expect(audit.end(before, infoOf(2, { blpop: 1, rpush: 1, rpop: 1 }))).toBe("lpop");
});

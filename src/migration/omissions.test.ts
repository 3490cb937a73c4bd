import { expect, test } from "bun:test";
import { utf8 } from "../lib/bytes.ts";
import { Omissions } from "./omissions.ts";

test("each kind must be accepted by itself", () => {
  const omissions = new Omissions(() => {}, ["indexes"]);
  expect([omissions.areAccepted, omissions.summary]).toEqual([true, undefined]);
  omissions.add("indexes", {}, "an index");
  expect([omissions.areAccepted, omissions.summary]).toEqual([true, "accepted: 1 skipped search index"]);
  omissions.add("skipped", { keyspace: "1", key: utf8("k") }, "too large");
  expect(() => omissions.expectAccepted()).toThrow(/not complete.* --accept skipped,indexes$/);
});

test("all omissions are printed and counted, but only the first are kept", () => {
  let warnings = 0;
  const omissions = new Omissions(() => warnings++);
  for (let line = 1; line <= 1500; line++) omissions.add("skipped", { line }, "no key");
  const { skipped, problems } = omissions.json();
  expect([warnings, skipped, problems.length]).toEqual([1500, 1500, 1000]);
});

test("a held omission is named once, and no longer counts after it is withdrawn", () => {
  const warnings: string[] = [];
  const omissions = new Omissions((text) => warnings.push(text));
  for (let time = 0; time < 2; time++) omissions.hold("k", "skipped", { key: utf8("k") }, "too large");
  expect([omissions.areAccepted, omissions.heldIds]).toEqual([false, ["k"]]);
  for (let time = 0; time < 2; time++) omissions.withdraw("k");
  expect([omissions.areAccepted, omissions.json()]).toEqual([true, { skipped: 0, problems: [] }]);
  expect(warnings).toEqual(['skipped key "k": too large', 'no longer a problem: key "k"']);
});

import { expect, test } from "bun:test";
import { utf8 } from "../../lib/bytes.ts";
import { SeenMembers } from "./seen-members.ts";

test("each member is new exactly once, also after the table has grown", () => {
  const members = ["", ...Array.from({ length: 20_000 }, (_, at) => `${at}`)].map(utf8);
  const seen = new SeenMembers();
  expect(members.filter((member) => seen.add(member))).toHaveLength(members.length);
  expect(members.filter((member) => seen.add(member))).toHaveLength(0);
});

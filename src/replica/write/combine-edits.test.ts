import { expect, test } from "bun:test";
import { isKeyMutation, type Mutation } from "../../../protocol/log/mutations.ts";
import { scriptLeader } from "../../../test/support/lua/script-leader.ts";
import { rounds } from "../../../test/support/rounds.ts";
import { testSeed } from "../../../test/support/seed.ts";
import { type Random, seededRandom } from "../../lib/prng.ts";
import { keyChangeOf } from "../feed/key-change.ts";
import { combineEdits } from "./combine-edits.ts";

/** By collection and page number. */
type Pages = Map<string, Buffer>;

function applyToPages(pages: Pages, mutations: readonly Mutation[]): void {
  for (const mutation of mutations) {
    if (mutation.kind === "copyPages") {
      for (const [name, page] of [...pages])
        if (name.startsWith(`${mutation.fromId}/`)) pages.set(name.replace(/\d+/, `${mutation.id}`), page);
    }
    if (!("page" in mutation)) continue;
    const name = `${mutation.id}/${mutation.page}`;
    if (mutation.kind === "putPage") pages.set(name, Buffer.from(mutation.value));
    else if (mutation.kind === "deletePage") pages.delete(name);
    else {
      for (const { offset, length, value } of mutation.splices) {
        const page = pages.get(name)!;
        pages.set(name, Buffer.concat([page.subarray(0, offset), value, page.subarray(offset + length)]));
      }
    }
  }
}

function changesOf(mutations: readonly Mutation[]): unknown[] {
  return mutations.flatMap((mutation, at) => {
    const change = isKeyMutation(mutation) && keyChangeOf(mutations, at, 0, 0, 0, { clockMs: 0, wallMs: 0 });
    return change || [];
  });
}

function randomCommand(random: Random): string[] {
  const [key, other] = [random.below(2), random.below(2)];
  const value = "v".repeat([10, 100, 400, 600][random.below(4)]!);
  const commands = [
    ...Array(6).fill(`XADD s MAXLEN ~ 300 1-* f ${value}`),
    ...Array(3).fill(`XREADGROUP GROUP g c COUNT 1 STREAMS s >`),
    ...Array(3).fill("XAUTOCLAIM s g d 0 0 COUNT 1 JUSTID"),
    ...Array(4).fill(`${other ? "L" : "R"}PUSH l${key} ${value} ${value}`),
    ...Array(2).fill(`LPOP l${key}`),
    ...Array(3).fill(`ZADD z ${random.below(100)} ${random.below(400)}`),
    `LSET l${key} 0 ${value}`,
    random.below(4) === 0 ? `COPY l${key} l${random.below(20)} REPLACE` : `LTRIM l${key} 0 200`,
  ];
  return commands[random.below(commands.length)].split(" ");
}

test("combined edits give the same pages and the same changes for watchers", () => {
  const random = seededRandom(testSeed("combined edits"));
  const leader = scriptLeader("off");
  const [plain, combined]: [Pages, Pages] = [new Map(), new Map()];
  let [edits, combinedEdits] = [0, 0];
  leader.call([["XGROUP", "CREATE", "s", "g", "0", "MKSTREAM"]]);
  for (let round = rounds(100, 2000); round > 0; round--) {
    leader.call(Array.from({ length: 1 + random.below(60) }, () => randomCommand(random)));
    const mutations = leader.lastMutations();
    const result = combineEdits(mutations);
    applyToPages(plain, mutations);
    applyToPages(combined, result);
    expect(combined).toEqual(plain);
    expect(changesOf(result)).toEqual(changesOf(mutations));
    edits += mutations.filter(({ kind }) => kind === "editPage").length;
    combinedEdits += result.filter(({ kind }) => kind === "editPage").length;
    leader.apply();
  }
  expect(combinedEdits).toBeLessThan(0.8 * edits);
});

test("a pipeline of XADD edits the stream's last leaf once", () => {
  const leader = scriptLeader("off");
  const add = ["XADD", "s", "1-*", "f", "v"];
  leader.call(Array(100).fill(add));
  leader.call(Array(10).fill(add));
  expect(combineEdits(leader.lastMutations()).filter(({ kind }) => kind === "editPage")).toHaveLength(1);
});

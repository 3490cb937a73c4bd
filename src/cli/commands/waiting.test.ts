import { expect, test } from "bun:test";
import type { CommandContext } from "../command.ts";
import { untilVacated } from "./waiting.ts";

/**
 * The leader n1 leads the system group, and a group with these voters. `known` are the answering node's
 * shards.
 */
function statusOf(voters: string[], known: string[][]) {
  const row = { role: "leader", outgoing: [], learners: [] };
  const shards = [
    { ...row, shard: -1, voters: ["n1"] },
    { ...row, shard: 0, voters },
  ];
  return {
    nodes: [{ id: "n1", standing: "member", status: { shards } }],
    shards: known.map((nodes) => ({ leader: "n1", lag: nodes.map((node) => ({ node })) })),
  };
}

test.each([
  ["knows no shards yet", statusOf(["n1"], [])],
  ["has not heard of the leaving node yet", statusOf(["n1", "n2"], [["n1"]])],
])("--wait does not end on the status of a node that has just joined, and %s", async (_, early) => {
  const answers = [early, statusOf(["n1", "n3"], [["n1", "n3"]])];
  const context = { client: { status: async () => answers.shift() }, warn() {} };
  await untilVacated(context as unknown as CommandContext, "n2");
  expect(answers).toEqual([]);
});

import { expect, test } from "bun:test";
import type { ClusterStatus } from "../../protocol/messages.ts";
import { checkProofs } from "./unproven-nodes.ts";

test.each<[string, (string[] | undefined)[], string[]]>([
  ["no node has a secret", [undefined, undefined, undefined], []],
  ["all have the same", [[], [], []], []],
  ["one has none", [["n3"], ["n3"], undefined], ["n3"]],
  ["most have none", [["n2", "n3"], undefined, undefined], ["n2", "n3"]],
  ["one has another", [["n3"], ["n3"], ["n1", "n2"]], ["n3"]],
])("the nodes without the secret if %s", (_, reports, expected) => {
  const nodes = reports.map((unproven, at) => ({ status: { id: `n${at + 1}`, access: { unproven } } }));
  expect(Array.from(checkProofs({ nodes } as unknown as ClusterStatus), ({ node }) => node)).toEqual(
    expected,
  );
});

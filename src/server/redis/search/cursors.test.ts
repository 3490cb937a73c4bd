import { expect, test } from "bun:test";
import type { ReplySink } from "../../../../protocol/client/request-handler.ts";
import { type NodeId, nodeId } from "../../../../protocol/ids.ts";
import type { RedisClients } from "../../../../protocol/messages.ts";
import { memoryAccount } from "../../../../test/support/memory-account.ts";
import { systemClock } from "../../../env/system-clock.ts";
import type { Random } from "../../../lib/prng.ts";
import type { RoundDependencies } from "../sharing/rounds.ts";
import { SearchCursors } from "./cursors.ts";

const OWNER = "index user";

/** The cursors of three nodes, which all draw the same random numbers. */
function cursorsOfNodes(newBelow: () => Random["below"]): readonly SearchCursors[] {
  const ids = ["n1", "n2", "n3"].map(nodeId);
  const deps = (self: NodeId) =>
    ({
      clock: systemClock(),
      handler: {
        execute: (request: RedisClients, sink: ReplySink) =>
          sink.reply(0, all[ids.indexOf(request.node)]!.answer(request)),
      },
      cluster: { self, topology: () => ({ nodes: ids.map((id) => ({ id })) }) },
      waitMs: 60_000,
    }) as unknown as RoundDependencies;
  const all: SearchCursors[] = ids.map(
    (id) => new SearchCursors(deps(id), { below: newBelow(), float: () => 0 }, memoryAccount()),
  );
  return all;
}

function open(cursors: SearchCursors, value: string): number {
  const rows = [0, 1, 2].map(() => new Map([["name", value]]));
  return cursors.open(OWNER, { total: 3, rows }, { count: 1, idleMs: 1000 }).next;
}

test.each<[string, Random["below"]]>([
  ["smallest", () => 0],
  ["largest", (bound) => bound - 1],
])("nodes that draw the %s number get distinct ids of 31 bits", async (_, below) => {
  const nodes = cursorsOfNodes(() => below);
  const ids = nodes.map((cursors, at) => open(cursors, `node ${at}`));
  for (const [at, id] of ids.entries()) {
    expect(id).toBeWithin(1, 2 ** 31);
    const page = await nodes[0]!.read(id, OWNER, undefined);
    expect(page?.rows[0]?.get("name")).toBe(`node ${at}`);
  }
});

test("a node draws again if it has the id", () => {
  const draws = [7, 7, 8];
  const [cursors] = cursorsOfNodes(() => () => draws.shift()!);
  expect(open(cursors!, "first")).not.toBe(open(cursors!, "second"));
});

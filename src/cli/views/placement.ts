/** The reply to `rebalance`: the replicas that are moving, and those that will. */

import { onePerGroup, rangeOf, shardsHeading, shardsLabel } from "../../../protocol/client/shard-rows.ts";
import type { PlacementStatus } from "../../../protocol/messages.ts";
import { widthOf } from "../../../protocol/shard-range.ts";
import { bytes, duration, percent } from "../../health/figures.ts";
import { describeSpares } from "../../health/growth.ts";
import type { Look } from "../look.ts";
import type { Reply } from "../reply.ts";
import { plainTable } from "../table.ts";

/** Moves that are listed; more are only counted. */
const SHOWN_MAX = 40;
const NONE = "-";

export function placementReply(placement: PlacementStatus): Reply {
  const byGroup = {
    ...placement,
    underWay: onePerGroup(placement.underWay),
    toCome: onePerGroup(placement.toCome),
  };
  return { ok: true, text: (look) => textOf(byGroup, look), json: () => placement };
}

function textOf(placement: PlacementStatus, look: Look): string {
  const { underWay, toCome, bytes: all, seconds, spares } = placement;
  const moves = [...underWay, ...toCome];
  const split = placement.isSplitting ? ["groups are splitting, and further moves may follow"] : [];
  if (spares !== undefined) split.push(`${describeSpares(spares)}; to use all nodes, run: flotilla split`);
  if (moves.length === 0)
    return `${nodesTable(placement, look)}\n\n${split[0] ?? "every replica is where it belongs"}`;
  const table = plainTable([shardsHeading(moves), "from", "to", "size", "reason"], look, { right: [0, 3] });
  for (const move of moves.slice(0, SHOWN_MAX)) {
    const { remove, add, reason } = move;
    const size = move.bytes * widthOf(rangeOf(move));
    table.push([shardsLabel(move), remove ?? NONE, add ?? NONE, bytes(size), reason ?? "in flight"]);
  }
  const more = moves.length > SHOWN_MAX ? [`... and ${moves.length - SHOWN_MAX} more`] : [];
  const sum =
    `moves: ${underWay.length} in flight, ${toCome.length} planned; ` +
    `about ${bytes(all)} in ${duration(seconds * 1000)}`;
  return `${nodesTable(placement, look)}\n\n${[table.toString(), ...more, sum, ...split].join("\n")}`;
}

/** How many replicas each node gains and loses. */
function nodesTable({ nodes, underWay, toCome, spares }: PlacementStatus, look: Look): string {
  const table = plainTable(["node", "standing", "of the ring", "gains", "loses"], look, { right: [2, 3, 4] });
  const moves = [...underWay, ...toCome];
  for (const { id, state, ring } of nodes) {
    const gains = moves.filter(({ add }) => add === id).length;
    const loses = moves.filter(({ remove }) => remove === id).length;
    table.push([id, state, spares?.includes(id) ? NONE : percent(ring), String(gains), String(loses)]);
  }
  return table.toString();
}

import { onePerGroup } from "../../../protocol/client/shard-rows.ts";
import type { Look } from "../look.ts";
import type { RecoveryPlan } from "../recovery-plan.ts";
import type { Reply } from "../reply.ts";
import { plainTable } from "../table.ts";
import { ranges } from "./many-shards.ts";

const DIVIDED_TRANSACTIONS =
  "A transaction across groups may keep its writes in some groups and lose those in others, so check data that must agree. A restored backup has only whole transactions.";

/** What a recovery does, and what may be missing after it. */
export function recoveryText(
  { lost, groups, gone, deferred, mayDivideTransactions }: RecoveryPlan,
  look: Look,
): string {
  const table = plainTable(["group", "continues from", "complete until"], look);
  // Shards with the same time from the same node share a row.
  const rows = new Map<
    string,
    { readonly from: string; readonly until: string; readonly shards: number[] }
  >();
  for (const { shard, from, completeUntilMs, isComplete } of groups) {
    const until = isComplete ? "now" : completeUntilMs === 0 ? "no writes" : timeOf(completeUntilMs);
    const key = shard < 0 ? "system" : `${from} ${until}`;
    const row = rows.get(key) ?? { from, until, shards: [] };
    row.shards.push(shard);
    rows.set(key, row);
  }
  for (const [key, { from, until, shards }] of rows) {
    table.push([key === "system" ? "system group" : `shard ${ranges(shards)}`, from, until]);
  }
  const count = onePerGroup(groups).length;
  const nodes = lost.join(", ");
  const lines = [
    `${nodes} ${lost.length === 1 ? "is" : "are"} down, and ${count === 1 ? "a group has" : `${count} groups have`} no majority without ${lost.length === 1 ? "it" : "them"}.`,
    "",
    table.toString(),
    "",
    deferred === undefined && gone.length === 0 && groups.every(({ isComplete }) => isComplete)
      ? "No acknowledged write is missing."
      : "Writes that were acknowledged after these times may be missing.",
  ];
  if (mayDivideTransactions) lines.push(DIVIDED_TRANSACTIONS);
  if (deferred !== undefined)
    lines.push(
      `Shard ${ranges(deferred)} follows in a second step, because a survivor missed a split. Its keys may be lost.`,
    );
  if (gone.length > 0)
    lines.push(`Nothing is left of shard ${ranges(gone)}: all keys in it are lost, and it starts empty.`);
  lines.push(
    `${nodes} can never come back, not even with ${lost.length === 1 ? "its" : "their"} old disks. If you can start ${lost.length === 1 ? "it" : "enough of them"} again, do that instead.`,
  );
  return lines.join("\n");
}

/** The reply to `recover`; `isDone`: it was no dry run. */
export function recoveredReply(plan: RecoveryPlan, isDone: boolean): Reply {
  const { lost, groups, gone, mayDivideTransactions } = plan;
  const count = onePerGroup(groups).length;
  const done = [
    `recovered ${count} ${count === 1 ? "group" : "groups"} without ${lost.join(", ")}`,
    ...(mayDivideTransactions ? [DIVIDED_TRANSACTIONS] : []),
    "Now add nodes until status shows no missing replicas: flotilla node --id <new id> --join <address>",
  ];
  return {
    ok: true,
    text: (look) => (isDone ? done.join("\n") : recoveryText(plan, look)),
    json: () => ({
      recovered: isDone,
      lost,
      groups: groups.map(({ address: _, ...group }) => group),
      gone,
      ...(mayDivideTransactions && { mayDivideTransactions }),
    }),
  };
}

/** To the second, rounded down, in UTC like the log of a node. */
function timeOf(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 19)}Z`;
}

/** The command that brings back a cluster whose majority is lost for good. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "../../client/client.ts";
import { FlotillaError } from "../../client/client.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import type { Action, Command, Options } from "../command.ts";
import { planRecovery, type RecoveryPlan, SPLIT_UNFINISHED } from "../recovery-plan.ts";
import { textReply } from "../reply.ts";
import { recoveredReply, recoveryText } from "../views/recovery.ts";
import { hasConsent, YES } from "./consent.ts";

const SPLIT_WAIT_MS = 15_000;
const POLL_MS = 200;

export const RECOVER_COMMAND: Command = {
  name: "recover",
  arguments: [{ syntax: "[nodes...]", summary: "the nodes that are lost; default: all that are down" }],
  options: [{ flags: "--dry-run", summary: "only show which writes a recovery may lose" }, YES],
  summary: "restore service after losing a majority",
  details: [
    "Use this command only if the disks of the missing nodes are lost. If you can",
    "start a majority of the nodes again, do that instead.",
    "",
    "The most recent surviving replica of each shard continues alone. Writes that",
    "only the lost nodes had are lost, so a transaction across groups may be",
    "incomplete. The cluster removes the lost nodes, and they can never return.",
  ],
  examples: ["recover --dry-run", "recover", "recover n2 n3"],
  takesKeys: false,
  plan: planCommand,
};

function planCommand(args: readonly Uint8Array[], options: Options): Action {
  const named = args.map((name) => fromUtf8(name));
  return async (context) => {
    const { client } = context;
    const refused = (reason: string) => textReply(false, reason, { recovered: false, reason });
    let plan = planRecovery(await client.status(), named);
    if (typeof plan === "string") return refused(plan);
    if (options.dryRun !== undefined) return recoveredReply(plan, false);
    const reachable = await firstReachable(client, plan);
    if (reachable !== undefined) {
      return refused(
        `${reachable} is reachable from here, so it is not lost: the other nodes can't reach it. Repair the network instead.`,
      );
    }
    const done: RecoveryPlan[] = [];
    // A node that has restarted without a majority may not know the shards before the system group goes on.
    while (typeof plan !== "string") {
      if (options.yes === undefined) context.warn(recoveryText(plan, { tables: true, colors: false }));
      if (!(await hasConsent(context, options, `go on without ${plan.lost.join(", ")}, for good`))) {
        return refused(done.length === 0 ? "nothing was changed" : "only some groups were recovered");
      }
      await recover(client, plan);
      done.push(plan);
      plan = await nextPlan(client, plan.coordinator);
    }
    if (plan === SPLIT_UNFINISHED) return refused(plan);
    const first = { ...done.find((each) => each.mayDivideTransactions), ...done[0]! };
    const groups = done
      .flatMap((each) => each.groups)
      .filter(({ shard }, at, all) => all.findIndex((row) => row.shard === shard) === at);
    return recoveredReply({ ...first, groups, gone: [...new Set(done.flatMap((each) => each.gone))] }, true);
  };
}

async function nextPlan(client: Client, coordinator: string): Promise<RecoveryPlan | string> {
  for (let waitedMs = 0; ; waitedMs += POLL_MS) {
    const plan = planRecovery(await client.status({ address: coordinator }), []);
    if (plan !== SPLIT_UNFINISHED || waitedMs >= SPLIT_WAIT_MS) return plan;
    await sleep(POLL_MS);
  }
}

/** A lost node that answers all the same. Another node may have its address by now. */
async function firstReachable(
  client: Client,
  { lost, lostAddresses }: RecoveryPlan,
): Promise<string | undefined> {
  const found = await Promise.all(
    lostAddresses.map((address) =>
      client.status({ scope: "node", address }).then(
        ({ id }) => id,
        (error: unknown) => {
          if (!(error instanceof FlotillaError)) throw error;
          return undefined;
        },
      ),
    ),
  );
  return found.find((id) => id !== undefined && lost.includes(id));
}

/**
 * Every survivor shuts out the lost nodes before any group goes on. The system group comes next, because it
 * decides the members of all others. After an interruption the same steps can run again.
 */
export async function recover(client: Pick<Client, "recover">, plan: RecoveryPlan): Promise<void> {
  const { lost, survivors, groups, coordinator } = plan;
  const gone = plan.gone.filter((shard) => !groups.some((row) => row.shard === shard));
  await Promise.all(survivors.map((address) => client.recover(address, lost, [])));
  const [system, shards] = [
    groups.filter(({ shard }) => shard < 0),
    groups.filter(({ shard }) => shard >= 0),
  ];
  for (const some of [system, shards]) {
    const sources = [...new Set(some.map(({ address }) => address))];
    await Promise.all(
      sources.map((source) => {
        const own = some.filter(({ address }) => address === source);
        return client.recover(
          source,
          lost,
          own.map(({ shard }) => shard + 1),
        );
      }),
    );
  }
  if (gone.length > 0)
    await client.recover(
      coordinator,
      lost,
      gone.map((shard) => shard + 1),
    );
}

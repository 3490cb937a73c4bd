/** The command that changes what a node holds of a shard: a learner, a voter, or nothing. */

import { groupRanges } from "../../../protocol/client/slot-location.ts";
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { formatRange, hasShard } from "../../../protocol/shard-range.ts";
import type { Client } from "../../client/client.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Action, type Command, type Options, UsageError } from "../command.ts";
import { textReply } from "../reply.ts";
import { costOfLearners, DECLINED, isAccepted, YES } from "./consent.ts";
import { parseGroup, resolveShard } from "./group-argument.ts";
import { doubtAboutAddress, idOfNode, NODE } from "./nodes.ts";

interface Change {
  readonly ask: (client: Client, node: string, options: { readonly shard?: number }) => Promise<boolean>;
  /** What is true now: the words between the node and the shard. */
  readonly done: string;
  /** The shards that were changed if none was named. */
  readonly everywhere: string;
}

const CHANGES: Readonly<Record<string, Change>> = {
  add: {
    ask: (client, node, options) => client.addReplica(node, options),
    done: "is a learner of",
    everywhere: "every shard",
  },
  promote: {
    ask: (client, node, options) => client.promoteReplica(node, options),
    done: "is a voter of",
    everywhere: "each shard of which it was a learner",
  },
  demote: {
    ask: (client, node, options) => client.demoteReplica(node, options),
    done: "is only a learner of",
    everywhere: "each shard of which it was a voter",
  },
  remove: {
    ask: (client, node, options) => client.removeReplica(node, options),
    done: "has no replica of",
    everywhere: "the shards of which it was a learner",
  },
};

export const REPLICA_COMMANDS: readonly Command[] = [
  {
    name: "member",
    arguments: [
      { syntax: "<action>", summary: "add, promote, demote or remove", choices: Object.keys(CHANGES) },
      NODE,
      {
        syntax: "[shard]",
        summary: "a shard, or a group such as 0-31; default: every group in which the action is possible",
      },
    ],
    options: [YES],
    summary: "change a node's role in a Raft group",
    details: [
      "add      makes the node a learner, which gets the data and serves stale reads",
      "promote  makes a learner a voter; if the group then has too many voters,",
      "         another voter leaves",
      "demote   makes a voter a learner; another node becomes a voter in its place",
      "remove   removes a learner; if you name a shard, it also removes a voter, after",
      "         another node has taken its place",
      "",
      "The cluster keeps balancing the voters, and may move them again. To keep a node",
      "as a learner permanently, run add and then demote. To keep a node free of data,",
      "use the command drain.",
    ],
    examples: ["member add n4 3", "member promote n4 3", "member demote n2 3", "member remove n4"],
    takesKeys: false,
    plan: planMember,
  },
];

function planMember(args: readonly Uint8Array[], options: Options): Action {
  const [action, name] = args.map((argument) => fromUtf8(argument));
  const change = Object.hasOwn(CHANGES, action!) ? CHANGES[action!]! : undefined;
  if (change === undefined) {
    const known = Object.keys(CHANGES).join(", ");
    throw new UsageError(`member has no action "${action}": it must be one of ${known}.`);
  }
  const named = parseGroup(args[2]);
  return async (context) => {
    const shard = await resolveShard(context.client, named);
    const node = await idOfNode(context.client, name!);
    // The other actions keep the number of replicas, or are refused.
    if (action === "remove") {
      const costOf = (status: ClusterStatus) => [
        doubtAboutAddress(status, name!, node),
        costOfLearners(status, node, shard),
      ];
      if (!(await isAccepted(context, options, costOf))) return DECLINED;
    }
    const groups = groupRanges(await context.client.topology());
    await change.ask(context.client, node, shard === undefined ? {} : { shard });
    const group = groups.find((range) => shard !== undefined && hasShard(range, shard));
    const where = group === undefined ? change.everywhere : formatRange(group);
    return textReply(true, `${node} ${change.done} ${where}`, { node, action, shard: shard ?? null });
  };
}

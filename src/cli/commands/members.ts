/** The commands that take nodes out of use, and that move replicas and leaders. */
import type { ClusterStatus } from "../../../protocol/messages.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Command, UsageError } from "../command.ts";
import { textReply } from "../reply.ts";
import { placementReply } from "../views/placement.ts";
import { bytesOf, textOf } from "./arguments.ts";
import { costOfLeaving, DECLINED, isAccepted, YES } from "./consent.ts";
import { parseGroup, resolveShard } from "./group-argument.ts";
import { addressOfNode, doubtAboutAddress, idOfNode, NODE } from "./nodes.ts";
import { offerFewerReplicas } from "./replica-count.ts";
import { untilVacated, WAIT } from "./waiting.ts";

type Warnings = readonly (string | undefined)[];

const reminderAbout = (node: string): string =>
  `note: update the clients, load balancers and monitoring that use the address of ${node}`;

export const MEMBER_COMMANDS: readonly Command[] = [
  {
    name: "drain",
    arguments: [NODE],
    options: [{ flags: "--undo", summary: "let the node hold shards again" }, WAIT, YES],
    summary: "move all shards off a node",
    details: [
      "The node stays in the cluster, but holds no shards until you run the command",
      "again with --undo. Interrupting --wait does not stop the moves.",
    ],
    examples: ["drain n2", "drain n2 --wait", "drain n2 --undo"],
    takesKeys: false,
    plan:
      ([node], options) =>
      async (context) => {
        if (options.undo !== undefined && options.wait !== undefined) {
          throw new UsageError("--undo and --wait exclude each other.");
        }
        const { client } = context;
        const name = await idOfNode(client, fromUtf8(node!));
        if (options.undo !== undefined) {
          await client.undrainNode(name);
          return textReply(true, `${name} may hold shards again`, { undrained: name });
        }
        if (!(await isAccepted(context, options, (status) => warningsOnLeaving(status, node!, name))))
          return DECLINED;
        await client.drainNode(name);
        if (options.wait) await untilVacated(context, name);
        const text = options.wait ? `drained ${name}` : `draining ${name}; status shows how far it is`;
        return textReply(true, text, { drained: name });
      },
  },
  {
    name: "remove",
    arguments: [NODE],
    options: [WAIT, YES],
    summary: "remove a node permanently",
    details: [
      "The shards of the node move to other nodes, and its id can never be used again.",
      "If fewer nodes than replicas would remain, the command offers to lower the",
      "number of replicas. Interrupting --wait does not stop the moves.",
    ],
    examples: ["remove n2"],
    takesKeys: false,
    plan:
      ([node], options) =>
      async (context) => {
        const name = await idOfNode(context.client, fromUtf8(node!));
        if (!(await isAccepted(context, options, (status) => warningsOnLeaving(status, node!, name))))
          return DECLINED;
        await context.client.removeNode(name);
        context.warn(reminderAbout(name));
        await offerFewerReplicas(context, options, name);
        if (options.wait) await untilVacated(context, name);
        const move = options.wait ? "have moved" : "move";
        return textReply(true, `removed ${name}; its shards ${move} to other nodes`, { removed: name });
      },
  },
  {
    name: "replace",
    arguments: [
      { syntax: "<node>", summary: "the node to remove permanently" },
      {
        syntax: "<successor>",
        summary: "the node that takes over the shards; this node must already have joined",
      },
    ],
    options: [WAIT, YES],
    summary: "permanently replace a node with another",
    details: [
      "The command moves the shards of the node to its successor, and then removes the",
      "node. First start the successor with --join and --replaces <node>, so that no",
      "Raft group splits. Interrupting --wait does not stop the moves.",
    ],
    examples: ["replace n2 n4"],
    takesKeys: false,
    plan:
      ([node, successor], options) =>
      async (context) => {
        const name = await idOfNode(context.client, fromUtf8(node!));
        const next = await idOfNode(context.client, fromUtf8(successor!));
        const warningsOf = (status: ClusterStatus): Warnings =>
          mayReplace(status, name, next)
            ? [doubtAboutNode(status, name, next), ...warningsOnLeaving(status, node!, name)]
            : [];
        if (!(await isAccepted(context, options, warningsOf))) return DECLINED;
        await context.client.replaceNode(name, next);
        context.warn(reminderAbout(name));
        if (options.wait) await untilVacated(context, name);
        const move = options.wait ? "have moved" : "move";
        const json = { removed: name, successor: next };
        return textReply(true, `removed ${name}; its shards ${move} to ${next}`, json);
      },
  },
  {
    name: "rebalance",
    arguments: [],
    options: [{ flags: "--dry-run", summary: "only show the moves" }],
    summary: "show replica moves, and plan them now",
    details: [
      "The cluster also rebalances by itself. This command only makes the cluster plan",
      "the necessary moves immediately.",
    ],
    examples: ["rebalance --dry-run", "rebalance"],
    takesKeys: false,
    plan:
      (_, { dryRun }) =>
      async ({ client }) =>
        placementReply(await client.rebalance({ dryRun: dryRun !== undefined })),
  },
  {
    name: "transfer-leader",
    arguments: [
      { syntax: "<node>", summary: "the id or address of the new leader" },
      {
        syntax: "[shard]",
        summary: "a shard, or a group such as 0-31; default: all groups that the node in --from leads",
      },
    ],
    options: [{ flags: "--from <node>", summary: "the id or address of the node to ask; default: any node" }],
    summary: "make a node the leader of shards",
    examples: ["transfer-leader n2 3", "transfer-leader n2 --from n1"],
    takesKeys: false,
    plan: ([node, shard], options) => {
      const group = parseGroup(shard);
      const from = textOf(bytesOf(options.from));
      return async ({ client }) => {
        const number = await resolveShard(client, group);
        await client.transferLeader(await idOfNode(client, fromUtf8(node!)), {
          ...(number === undefined ? {} : { shard: number }),
          ...(from === undefined ? {} : { address: await addressOfNode(client, from) }),
        });
        return textReply(true, "OK", { transferred: true });
      };
    },
  },
];

/** `typed`: the argument that named `node`. */
function warningsOnLeaving(status: ClusterStatus, typed: Uint8Array, node: string): Warnings {
  return [doubtAboutAddress(status, fromUtf8(typed), node), costOfLeaving(status, node)];
}

/** `false` if the cluster will refuse the replacement, so that a warning would only hide its error. */
function mayReplace({ nodes }: ClusterStatus, node: string, successor: string): boolean {
  const [old, next] = [node, successor].map((name) => nodes.find(({ id }) => id === name));
  if (old?.replaces === successor) return false;
  if (old === undefined || old.standing === "removed" || old === next || next?.standing !== "member")
    return false;
  if (old.replaces !== undefined && next.replaces !== undefined) return false;
  return !nodes.some(({ id, replaces }) => replaces === node && id !== successor);
}

/** A warning if the operator has probably named a running node by mistake. */
export function doubtAboutNode(
  { nodes }: ClusterStatus,
  node: string,
  successor: string,
): string | undefined {
  const old = nodes.find(({ id }) => id === node)!;
  const next = nodes.find(({ id }) => id === successor)!;
  if (old.status === null) return undefined;
  const removes = `this removes ${node}, which is running`;
  if (next.replaces !== undefined && next.replaces !== node)
    return `${removes}, although ${successor} has joined to replace ${next.replaces}.`;
  return next.status === null
    ? `${removes}, in favor of ${successor}, which does not respond. To remove ${successor}, run: flotilla replace ${successor} ${node}`
    : undefined;
}

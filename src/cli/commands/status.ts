/** The commands that show how the cluster, a node or a group is. */
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Action, type Command, type Options, UsageError } from "../command.ts";
import { INFO_SECTIONS } from "../redis/command-names.ts";
import { redisReply } from "../redis/redis-reply.ts";
import { type Reply, textReply } from "../reply.ts";
import { groupLogReply, membersReply } from "../views/members.ts";
import { nodeStatusReply } from "../views/node-status.ts";
import { statusReply } from "../views/status.ts";
import { topologyReply } from "../views/topology.ts";
import { versionReply } from "../views/version.ts";
import { bytesOf, numberOf, textOf } from "./arguments.ts";
import { parseGroup, resolveShard } from "./group-argument.ts";
import { ASKED_NODE, addressOfNode } from "./nodes.ts";
import { settledStatus } from "./waiting.ts";

const WATCH_SECONDS = 2;
const LOG_ENTRIES = 20;

export const STATUS_COMMANDS: readonly Command[] = [
  {
    name: "status",
    arguments: [],
    options: [
      {
        flags: "--watch [seconds]",
        summary: `print the status again at this interval, default ${WATCH_SECONDS}`,
        cliOnly: true,
      },
    ],
    summary: "show nodes, Raft groups, leaders and lag",
    details: [
      "The lag of a replica is the number of log entries by which it is behind its",
      "leader. A question mark means that the leader has not heard from the replica",
      "yet. The output also shows replica moves, and how many more nodes may fail. The",
      "exit code is 1 if a shard has no leader.",
    ],
    examples: ["status"],
    takesKeys: false,
    plan: planStatus,
  },
  {
    name: "info",
    arguments: [ASKED_NODE],
    options: [],
    summary: "show one node: requests, storage, memory",
    details: ["If you name a section of Redis' INFO instead of a node, the command prints that", "section."],
    examples: ["info", "info n2", "info 127.0.0.1:7002", "info keyspace"],
    takesKeys: false,
    plan:
      ([node]) =>
      async ({ client }) => {
        const name = textOf(node);
        if (name !== undefined && INFO_SECTIONS.includes(name.toLowerCase())) {
          const { nodes } = await client.topology();
          if (!nodes.some(({ id }) => id === name))
            return redisReply(await client.commandBytes(["INFO", name]));
        }
        const address = name === undefined ? {} : { address: await addressOfNode(client, name) };
        return nodeStatusReply(await client.status({ scope: "node", ...address }));
      },
  },
  {
    name: "version",
    arguments: [],
    options: [],
    summary: "show the versions of this client and the nodes",
    examples: ["version"],
    takesKeys: false,
    plan:
      () =>
      async ({ client }) =>
        versionReply(await client.status()),
  },
  {
    name: "ping",
    arguments: [ASKED_NODE],
    options: [],
    summary: "check that a node responds",
    examples: ["ping", "ping n2"],
    takesKeys: false,
    plan:
      ([node]) =>
      async ({ client }) => {
        // An unknown node stays an error, because scripts check nodes this way.
        const advice = ". For the Redis command, type redis ping <message>";
        const ms = await client.ping(
          node === undefined ? undefined : await addressOfNode(client, fromUtf8(node), advice),
        );
        return textReply(true, `pong after ${ms.toFixed(2)} ms`, { ms });
      },
  },
  {
    name: "topology",
    arguments: [],
    options: [],
    summary: "show which node leads which shard",
    examples: ["topology"],
    takesKeys: false,
    plan:
      () =>
      async ({ client }) =>
        topologyReply(await client.topology()),
  },
  {
    name: "members",
    arguments: [],
    options: [],
    summary: "show the votes of each node in Raft groups",
    details: [
      "A Raft group serves either a range of shards or the metadata of the cluster. A",
      "learner is a replica that has no vote.",
    ],
    examples: ["members"],
    takesKeys: false,
    plan:
      () =>
      async ({ client }) =>
        membersReply(await client.status()),
  },
  {
    name: "log",
    arguments: [
      { syntax: "[shard]", summary: "a shard, or a group such as 0-31; default: the system group" },
      ASKED_NODE,
    ],
    options: [{ flags: "--limit <n>", summary: `show at most this many entries, default ${LOG_ENTRIES}` }],
    summary: "show a replica and the end of its Raft log",
    examples: ["log 3", "log 3 n2 --limit 100"],
    takesKeys: false,
    plan: planLog,
  },
];

function planStatus(_args: readonly Uint8Array[], { watch }: Options): Action {
  if (watch === undefined) return async ({ client }) => statusReply(await settledStatus(client));
  const text = watch === true ? String(WATCH_SECONDS) : fromUtf8(watch as Uint8Array);
  const afterMs = Number(text) * 1000;
  if (!/^\d+(\.\d+)?$/.test(text) || afterMs < 100 || afterMs > 3_600_000) {
    throw new UsageError(`--watch is "${text}": it must be a number of seconds from 0.1 to 3600.`);
  }
  return ({ client }) => {
    const ask = async (): Promise<Reply> => ({
      ...statusReply(await settledStatus(client)),
      again: { afterMs, ask },
    });
    return ask();
  };
}

function planLog([shard, node]: readonly Uint8Array[], options: Options): Action {
  const group = parseGroup(shard);
  const limitText = bytesOf(options.limit);
  const limit = limitText === undefined ? LOG_ENTRIES : numberOf(limitText, "--limit");
  if (limit === 0) throw new UsageError("--limit is 0: it must be at least 1.");
  return async ({ client }) => {
    const number = await resolveShard(client, group);
    return groupLogReply(
      await client.groupLog({
        limit,
        ...(number === undefined ? {} : { shard: number }),
        ...(node === undefined ? {} : { address: await addressOfNode(client, fromUtf8(node)) }),
      }),
    );
  };
}

/** The command that creates, lists and drops keyspaces. */
import type { KeyspaceUsage } from "../../../protocol/client/keyspace-usage.ts";
import {
  defaultKeyspace,
  howToKeepRedeliveryOff,
  NO_LEADERLESS_LIMIT,
  NO_LEADERLESS_REDELIVERY,
} from "../../../protocol/client/keyspaces.ts";
import { defaultOptionsOf } from "../../../protocol/client/topology.ts";
import { isDatabase, isDefaultKeyspace } from "../../../protocol/databases.ts";
import { LEVEL_10 } from "../../../protocol/feature-level.ts";
import { DEFAULT_KEYSPACE } from "../../../protocol/ids.ts";
import type { Keyspace, QuorumSettings } from "../../../protocol/messages.ts";
import { FlotillaError } from "../../client/client.ts";
import type { Client } from "../../client/cluster-client.ts";
import { bytes } from "../../health/figures.ts";
import { limitText, marked } from "../../health/keyspace-sizes.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Action, type Command, type CommandContext, type Options, UsageError } from "../command.ts";
import { quoteIfNeeded } from "../quoting.ts";
import { type Reply, textReply } from "../reply.ts";
import { plainTable } from "../table.ts";
import { bytesOf, levelOf, textOf } from "./arguments.ts";
import { acceptsWarnings, DECLINED, hasConsent, refused, YES } from "./consent.ts";
import {
  doubtAboutSize,
  effectOfLimit,
  type LimitChange,
  limitChangeOf,
  usageOrNone,
} from "./size-limits.ts";

const CONFLICTS = ["lww", "siblings", "counter"] as const satisfies readonly QuorumSettings["conflicts"][];
const ACTIONS = ["create", "change", "list", "show", "drop"] as const;
/** What `change` can change. */
const CHANGEABLE: readonly string[] = ["read", "write", "maxSize", "whenFull", "redeliver", "noRedeliver"];

type Described = Keyspace & { readonly usage?: Omit<KeyspaceUsage, "name" | "limit" | "redeliver"> };

export const KEYSPACE_COMMANDS: readonly Command[] = [
  {
    name: "keyspace",
    arguments: [
      { syntax: "<action>", summary: "create, change, list, show or drop", choices: ACTIONS },
      { syntax: "[name]", summary: "the name of the keyspace, for all actions except list" },
    ],
    options: [
      {
        flags: "--mode <mode>",
        summary: "the mode of a new keyspace: raft (linearizable, the default) or quorum (leaderless)",
      },
      {
        flags: "--read <level>",
        summary:
          "in a leaderless keyspace, how many replicas must answer a read: one, quorum, all or a number",
      },
      {
        flags: "--write <level>",
        summary:
          "in a leaderless keyspace, how many replicas must acknowledge a write: one, quorum, all or a number",
      },
      {
        flags: "--conflicts <how>",
        summary:
          "how a new leaderless keyspace resolves concurrent writes: lww (the last write wins), siblings or counter",
      },
      {
        flags: "--sloppy",
        summary:
          "let a new leaderless keyspace acknowledge a write that one replica stores on behalf of unreachable replicas",
      },
      {
        flags: "--colocated",
        summary:
          "keep all keys of a new Raft keyspace in one shard, so that transactions and scripts stay fast",
      },
      {
        flags: "--max-size <size>",
        summary:
          "limit the total size of the keys and values in a Raft keyspace, such as 512mb or 2GiB; none removes the limit",
      },
      {
        flags: "--when-full <policy>",
        summary:
          "what the keyspace does at its size limit: refuse writes (refuse, the default), evict any keys (evict), or evict only keys with an expiry time (evict-expiring)",
      },
      {
        flags: "--redeliver",
        summary:
          "in a Raft keyspace, undo a blocking pop if its reply cannot be sent to the client (the default)",
      },
      {
        flags: "--no-redeliver",
        summary: "turn --redeliver off, for example for lists that serve as semaphores",
      },
      { flags: "--count", summary: "with show, also count the keys by reading all of them" },
      YES,
    ],
    summary: "create, change, inspect or drop keyspaces",
    details: [
      "A keyspace is a separate set of keys. The name of a Redis database is its",
      "number, from 0 to 15. The action list shows the keys and bytes of each keyspace.",
      "The action change keeps every option that you omit. The action drop permanently",
      "deletes a keyspace with all its keys, and needs a confirmation or --yes.",
      "",
      "A size without a unit is in bytes. If the data already exceeds a new size limit,",
      "you must confirm the change or pass --yes.",
    ],
    examples: [
      "keyspace create orders",
      "keyspace create jobs --colocated",
      "keyspace create sessions --mode quorum",
      "keyspace change sessions --read one",
      "keyspace change 1 --max-size 2gb --when-full evict",
      "keyspace change 2 --no-redeliver",
      "keyspace list",
      "keyspace show orders --count",
      "keyspace drop orders",
    ],
    takesKeys: false,
    plan: planKeyspace,
  },
];

function planKeyspace(args: readonly Uint8Array[], options: Options): Action {
  const [action, name] = args.map((argument) => fromUtf8(argument));
  if (!ACTIONS.some((known) => known === action)) {
    throw new UsageError(`keyspace has no action "${action}": it must be one of ${ACTIONS.join(", ")}.`);
  }
  for (const option of ["mode", "conflicts", "sloppy", "colocated", ...CHANGEABLE]) {
    const takesIt = action === "create" || (action === "change" && CHANGEABLE.includes(option));
    if (options[option] !== undefined && !takesIt) {
      throw new UsageError(`keyspace ${action} takes no --${option.replace(/[A-Z]/, "-$&").toLowerCase()}.`);
    }
  }
  if (options.count !== undefined && action !== "show") {
    throw new UsageError(`keyspace ${action} takes no --count.`);
  }
  if ((name === undefined) !== (action === "list")) {
    const takes = action === "list" ? "no name" : "a name";
    throw new UsageError(`keyspace ${action} takes ${takes}: see help keyspace.`);
  }
  if (action === "list") return async ({ client }) => listReply(await describeAll(client));
  if (action === "show") return ({ client }) => show(client, name!, options.count !== undefined);
  if (action === "create" || action === "change") {
    const run = (action === "create" ? planCreate : planChange)(name!, options);
    if (options.noRedeliver === undefined) return run;
    // Upgraded nodes check this too, but the request may reach a node of 0.9.0.
    return async (context) => {
      const { featureLevel = 0 } = await context.client.topology();
      return featureLevel < LEVEL_10.level ? refused(howToKeepRedeliveryOff(name!)) : run(context);
    };
  }
  return async (context) => {
    const deletion = `drop the keyspace ${quoteIfNeeded(args[1]!)} and delete all its keys`;
    // The drop of an unknown keyspace fails without a question.
    const isSettled =
      options.yes !== undefined || !(await context.client.listKeyspaces()).some((each) => each.name === name);
    if (!isSettled && !(await hasConsent(context, options, deletion))) return DECLINED;
    await context.client.dropKeyspace(name!);
    return textReply(true, `dropped ${name}; its space is freed in the background`, { dropped: name });
  };
}

function planCreate(name: string, options: Options): Action {
  const mode = textOf(bytesOf(options.mode))?.toLowerCase() ?? "raft";
  if (mode !== "raft" && mode !== "quorum") {
    throw new UsageError(`--mode is "${mode}": it must be raft or quorum.`);
  }
  if (mode === "raft") {
    for (const option of ["read", "write", "conflicts", "sloppy"]) {
      if (options[option] !== undefined) throw new UsageError(`--${option} needs --mode quorum.`);
    }
  }
  if (options.colocated !== undefined && mode === "quorum") {
    throw new UsageError("--colocated needs --mode raft.");
  }
  const conflicts = textOf(bytesOf(options.conflicts))?.toLowerCase();
  if (conflicts !== undefined && !isConflicts(conflicts)) {
    throw new UsageError(`--conflicts is "${conflicts}": it must be ${CONFLICTS.join(", ")}.`);
  }
  const read = levelOf(options.read, "--read");
  const write = levelOf(options.write, "--write");
  const change = limitChangeOf(options);
  if (change !== undefined && mode === "quorum") throw new UsageError(`--max-size: ${NO_LEADERLESS_LIMIT}.`);
  if (change !== undefined && change.bytes === undefined)
    throw new UsageError("--when-full needs --max-size.");
  const redeliver = redeliveryOf(options);
  if (redeliver && mode === "quorum") throw new UsageError(`--redeliver: ${NO_LEADERLESS_REDELIVERY}.`);
  const limit = change?.bytes ? ({ whenFull: "refuse", ...change, bytes: change.bytes } as const) : undefined;
  return async (context) => {
    const { client } = context;
    if (
      limit !== undefined &&
      !(await acceptsWarnings(context, options, [doubtAboutSize(options, limit.bytes)]))
    )
      return DECLINED;
    const created = await client.createKeyspace(name, {
      mode,
      ...(read === undefined ? {} : { read }),
      ...(write === undefined ? {} : { write }),
      ...(conflicts === undefined ? {} : { conflicts }),
      ...(options.sloppy === undefined ? {} : { sloppy: true }),
      ...(redeliver !== undefined && { redeliver }),
      // Like keyspace change, so that the whole limit is available to keys with any hash tag, and a pop of
      // several keys stays in one group.
      ...(options.colocated !== undefined ||
      (mode === "raft" && (limit || redeliver !== undefined) && isDatabase(name))
        ? { colocated: true }
        : {}),
    });
    try {
      if (limit !== undefined) await client.limitKeyspace(name, limit);
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      const problem = `created ${describe(created)}, but could not set its limit: ${error.message}`;
      return textReply(false, `${problem}. Set it later with keyspace change`, {
        ...created,
        reason: problem,
      });
    }
    const keyspace = { ...created, ...(limit && { limit }) };
    return textReply(true, `created ${describe(keyspace)}`, keyspace);
  };
}

function planChange(name: string, options: Options): Action {
  const read = levelOf(options.read, "--read");
  const write = levelOf(options.write, "--write");
  const change = limitChangeOf(options);
  const redeliver = redeliveryOf(options);
  if (read === undefined && write === undefined) {
    if (change !== undefined) return (context) => changeLimit(context, options, name, change, redeliver);
    if (redeliver !== undefined) return ({ client }) => changeRedelivery(client, name, redeliver);
    throw new UsageError(
      "keyspace change needs --read, --write, --max-size, --when-full, --redeliver or --no-redeliver: the rest can't be changed.",
    );
  }
  if (change !== undefined)
    throw new UsageError(`--read and --write take no size limit: ${NO_LEADERLESS_LIMIT}.`);
  if (redeliver !== undefined)
    throw new UsageError(`--read and --write take no redelivery: ${NO_LEADERLESS_REDELIVERY}.`);
  return async ({ client }) => {
    const keyspace = await client.changeKeyspace(name, {
      ...(read === undefined ? {} : { read }),
      ...(write === undefined ? {} : { write }),
    });
    return textReply(true, `changed ${describe(keyspace)}`, keyspace);
  };
}

/** `undefined`: the options say nothing about redelivery. */
function redeliveryOf({ redeliver, noRedeliver }: Options): boolean | undefined {
  if (redeliver && noRedeliver) throw new UsageError("use either --redeliver or --no-redeliver.");
  return redeliver ? true : noRedeliver ? false : undefined;
}

async function changeRedelivery(client: Client, name: string, redeliver: boolean): Promise<Reply> {
  const before = await describeOne(client, name);
  await client.setRedelivery(name, redeliver);
  return changedReply({ ...(before ?? (await describeOne(client, name))!), redeliver });
}

/** An option that is left out keeps its value. */
async function changeLimit(
  context: CommandContext,
  options: Options,
  given: string,
  change: LimitChange,
  redeliver: boolean | undefined,
): Promise<Reply> {
  const { client } = context;
  const name = isDefaultKeyspace(given) ? DEFAULT_KEYSPACE : given;
  const before = await describeOne(client, name);
  const { bytes: size, whenFull = "refuse" } = { ...before?.limit, ...change };
  if (size === undefined)
    throw new UsageError(`--when-full needs --max-size, because ${given} has no limit yet.`);
  const limit = size === 0 ? undefined : { bytes: size, whenFull };
  if (limit !== undefined) {
    const doubts = [doubtAboutSize(options, size)];
    if (before?.mode === "raft") doubts.push(await effectOfLimit(client, name, limit));
    // The limit of an unknown or leaderless keyspace fails without a question.
    const maySucceed = before === undefined ? isDatabase(name) : before.mode === "raft";
    if (maySucceed && !(await acceptsWarnings(context, options, doubts))) return DECLINED;
  }
  await client.limitKeyspace(name, limit ?? null);
  if (redeliver !== undefined) await client.setRedelivery(name, redeliver);
  const keyspace = before ?? (await describeOne(client, name))!;
  return changedReply({ ...keyspace, limit, redeliver: redeliver ?? keyspace.redeliver });
}

function changedReply({ limit, usage: _, ...keyspace }: Described): Reply {
  const changed = { ...keyspace, ...(limit && { limit }) };
  return textReply(true, `changed ${describe(changed)}`, changed);
}

function isConflicts(text: string): text is QuorumSettings["conflicts"] {
  return (CONFLICTS as readonly string[]).includes(text);
}

/** `sessions (quorum: read quorum, write quorum, lww)`, or `1 (raft, colocated, limit 2.0 GiB, evict)`. */
function describe({ mode, name, quorum, colocated, limit, redeliver }: Keyspace): string {
  const settings =
    quorum === undefined
      ? `${colocated ? ", colocated" : ""}${redeliver ? "" : ", no-redeliver"}${limit ? `, limit ${limitText(limit)}` : ""}`
      : `: read ${quorum.read}, write ${quorum.write}, ${quorum.conflicts}${quorum.sloppy ? ", sloppy" : ""}`;
  return `${name} (${mode}${settings})`;
}

/** All keyspaces, beginning with the default one. */
async function describeAll(client: Client): Promise<readonly Described[]> {
  const [created, usages] = await Promise.all([client.listKeyspaces(), usageOrNone(client)]);
  const byName = new Map(
    usages.map(({ name, limit, redeliver = false, ...usage }) => [name, { limit, redeliver, usage }]),
  );
  // The usage has the newest options that any node knows, but needs the permission info.
  const first = defaultKeyspace(byName.get(DEFAULT_KEYSPACE) ?? defaultOptionsOf(await client.topology()));
  return [first, ...created].map((keyspace) => {
    const usage = byName.get(keyspace.name)?.usage;
    return { ...keyspace, ...(usage && { usage }) };
  });
}

async function describeOne(client: Client, name: string): Promise<Described | undefined> {
  const all = await describeAll(client);
  return isDefaultKeyspace(name) ? all[0] : all.find((keyspace) => keyspace.name === name);
}

async function show(client: Client, name: string, counts: boolean): Promise<Reply> {
  const found = await describeOne(client, name);
  if (found === undefined) return textReply(false, "(no such keyspace)", null);
  const what = describe(found);
  if (!counts) return textReply(true, what, found);
  const keys = await countKeys(await client.keyspace(name));
  return textReply(true, `${what}\n${keys} key${keys === 1 ? "" : "s"}`, { ...found, keys });
}

async function countKeys(client: Client): Promise<number> {
  let keys = 0;
  for await (const _ of client.scan({ keysOnly: true })) keys++;
  return keys;
}

function listReply(keyspaces: readonly Described[]): Reply {
  return {
    ok: true,
    text: (look) => {
      const rows = keyspaces.map((keyspace) => rowOf(keyspace, look.tables ? bytes : String));
      if (!look.tables) return rows.map((row) => row.join(" ")).join("\n");
      const head = [
        "keyspace",
        "database",
        "mode",
        "keys",
        "size",
        "limit",
        "when full",
        "evicted",
        "refused",
        ...(keyspaces.some(lacksRedelivery) ? ["options"] : []),
      ];
      const table = plainTable(head, look, { right: [1, 3, 4, 5, 7, 8] });
      for (const row of rows) table.push(head.map((_, column) => row[column] ?? "-"));
      return table.toString();
    },
    json: () => ({
      keyspaces: keyspaces.map(({ usage: _, ...keyspace }) => keyspace),
      usage: keyspaces.flatMap(({ name, usage }) => (usage === undefined ? [] : { name, ...usage })),
    }),
  };
}

/** Only a keyspace without redelivery has a tenth column, because scripts may expect nine. */
function rowOf(keyspace: Described, size: (bytes: number) => string): string[] {
  const { name, mode, limit, usage } = keyspace;
  const database = name === DEFAULT_KEYSPACE ? "0" : isDatabase(name) ? name : "-";
  const sizes =
    usage === undefined ? ["-", "-"] : [marked(usage, `${usage.keys}`), marked(usage, size(usage.bytes))];
  const ofLimit =
    limit === undefined
      ? ["-", "-", "-", "-"]
      : [size(limit.bytes), limit.whenFull, `${usage?.evictedKeys ?? "-"}`, `${usage?.refusedWrites ?? "-"}`];
  return [name, database, mode, ...sizes, ...ofLimit, ...(lacksRedelivery(keyspace) ? ["no-redeliver"] : [])];
}

function lacksRedelivery({ mode, redeliver }: Keyspace): boolean {
  return mode === "raft" && !redeliver;
}

/** The command that creates, lists and drops keyspaces. */
import { DEFAULT_KEYSPACE, keyspaceId } from "../../../protocol/ids.ts";
import type { Keyspace, QuorumSettings } from "../../../protocol/messages.ts";
import type { Client } from "../../client/client.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { type Action, type Command, type Options, UsageError } from "../command.ts";
import { quoteIfNeeded } from "../quoting.ts";
import { type Reply, textReply } from "../reply.ts";
import { plainTable } from "../table.ts";
import { bytesOf, levelOf, textOf } from "./arguments.ts";
import { DECLINED, isConfirmed } from "./consent.ts";

const CONFLICTS = ["lww", "siblings", "counter"] as const satisfies readonly QuorumSettings["conflicts"][];
const ACTIONS = ["create", "change", "list", "show", "drop"] as const;
/** What `change` can change. */
const LEVELS: readonly string[] = ["read", "write"];

export const KEYSPACE_COMMANDS: readonly Command[] = [
  {
    name: "keyspace",
    arguments: [
      { syntax: "<action>", summary: "create, change, list, show or drop", choices: ACTIONS },
      { syntax: "[name]", summary: "the keyspace's name; not with list" },
    ],
    options: [
      { flags: "--mode <mode>", summary: "create: raft, linearizable (default), or quorum, leaderless" },
      {
        flags: "--read <level>",
        summary: "quorum: replicas that serve a read (one, quorum, all, 2)",
      },
      { flags: "--write <level>", summary: "quorum: replicas that acknowledge a write" },
      {
        flags: "--conflicts <how>",
        summary: "create, quorum: lww (the last write wins), siblings or counter",
      },
      {
        flags: "--sloppy",
        summary: "create, quorum: also acknowledge writes that one replica keeps for others",
      },
      {
        flags: "--colocated",
        summary: "create, raft: keep all keys in one shard, for transactions and scripts",
      },
      { flags: "--count", summary: "show: also count the keys, by reading all of them" },
      { flags: "--yes", summary: "drop: do not ask for confirmation" },
    ],
    summary: "create, change, list, show, drop keyspaces",
    details: [
      "A keyspace is a separate set of keys. drop deletes it and all its keys for good.",
      "On a terminal, drop asks for confirmation.",
    ],
    examples: [
      "keyspace create orders",
      "keyspace create jobs --colocated",
      "keyspace create sessions --mode quorum",
      "keyspace change sessions --read one",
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
  for (const option of ["mode", "read", "write", "conflicts", "sloppy", "colocated"]) {
    const takesIt = action === "create" || (action === "change" && LEVELS.includes(option));
    if (options[option] !== undefined && !takesIt) {
      throw new UsageError(`keyspace ${action} takes no --${option}.`);
    }
  }
  if (options.count !== undefined && action !== "show") {
    throw new UsageError(`keyspace ${action} takes no --count.`);
  }
  if ((name === undefined) !== (action === "list")) {
    const takes = action === "list" ? "no name" : "a name";
    throw new UsageError(`keyspace ${action} takes ${takes}: see help keyspace.`);
  }
  if (action === "list") return async ({ client }) => listReply(await client.listKeyspaces());
  if (action === "show") return ({ client }) => show(client, name!, options.count !== undefined);
  if (action === "create") return planCreate(name!, options);
  if (action === "change") return planChange(name!, options);
  return async ({ client, ask }) => {
    const question = `Drop the keyspace ${quoteIfNeeded(args[1]!)} and delete all its keys?`;
    if (options.yes === undefined && ask !== undefined && !(await isConfirmed(ask, question)))
      return DECLINED;
    await client.dropKeyspace(name!);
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
  return async ({ client }) => {
    const keyspace = await client.createKeyspace(name, {
      mode,
      ...(read === undefined ? {} : { read }),
      ...(write === undefined ? {} : { write }),
      ...(conflicts === undefined ? {} : { conflicts }),
      ...(options.sloppy === undefined ? {} : { sloppy: true }),
      ...(options.colocated === undefined ? {} : { colocated: true }),
    });
    return textReply(true, `created ${describe(keyspace)}`, keyspace);
  };
}

function planChange(name: string, options: Options): Action {
  const read = levelOf(options.read, "--read");
  const write = levelOf(options.write, "--write");
  if (read === undefined && write === undefined) {
    throw new UsageError("keyspace change needs --read or --write: the rest can't be changed.");
  }
  return async ({ client }) => {
    const keyspace = await client.changeKeyspace(name, {
      ...(read === undefined ? {} : { read }),
      ...(write === undefined ? {} : { write }),
    });
    return textReply(true, `changed ${describe(keyspace)}`, keyspace);
  };
}

function isConflicts(text: string): text is QuorumSettings["conflicts"] {
  return (CONFLICTS as readonly string[]).includes(text);
}

/** `sessions (number 1, quorum: read quorum, write quorum, lww)`. */
function describe({ id, mode, name, quorum, colocated }: Keyspace): string {
  const settings =
    quorum === undefined
      ? colocated
        ? ", colocated"
        : ""
      : `: read ${quorum.read}, write ${quorum.write}, ${quorum.conflicts}${quorum.sloppy ? ", sloppy" : ""}`;
  return `${name} (number ${id}, ${mode}${settings})`;
}

async function show(client: Client, name: string, counts: boolean): Promise<Reply> {
  const isDefault = name === DEFAULT_KEYSPACE;
  const found = isDefault
    ? { id: keyspaceId(0), name, mode: "raft" as const }
    : (await client.listKeyspaces()).find((keyspace) => keyspace.name === name);
  if (found === undefined) return textReply(false, "(no such keyspace)", null);
  const what = describe(found);
  if (!counts) return textReply(true, what, found);
  const keys = await countKeys(isDefault ? client : await client.keyspace(name));
  return textReply(true, `${what}\n${keys} key${keys === 1 ? "" : "s"}`, { ...found, keys });
}

async function countKeys(client: Client): Promise<number> {
  let keys = 0;
  for await (const _ of client.scan({ keysOnly: true, withTypes: true })) keys++;
  return keys;
}

function listReply(keyspaces: readonly Keyspace[]): Reply {
  const all = [{ id: 0, name: DEFAULT_KEYSPACE, mode: "raft" }, ...keyspaces];
  return {
    ok: true,
    text: (look) => {
      if (!look.tables) return all.map(({ id, name, mode }) => `${name} ${id} ${mode}`).join("\n");
      const table = plainTable(["keyspace", "number", "mode"], look, { right: [1] });
      for (const { id, name, mode } of all) table.push([name, String(id), mode]);
      return table.toString();
    },
    json: () => ({ keyspaces: all }),
  };
}

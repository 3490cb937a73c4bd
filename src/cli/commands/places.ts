/** The commands that show where keys are: in which shard, on which nodes, and where in a node's engine. */

import { locateSlot, type SlotLocation } from "../../../protocol/client/slot-location.ts";
import type { KeyExplanation } from "../../../protocol/messages.ts";
import { formatRange } from "../../../protocol/shard-range.ts";
import { slotOf } from "../../../protocol/slots.ts";
import type { Client } from "../../client/client.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { counted } from "../../lib/counted.ts";
import { type Command, UsageError } from "../command.ts";
import type { Look } from "../look.ts";
import { quote } from "../quoting.ts";
import type { Reply } from "../reply.ts";
import { plainTable } from "../table.ts";
import { ringReply } from "../views/ring.ts";
import { KEY } from "./arguments.ts";
import { showTime } from "./duration.ts";

export const PLACE_COMMANDS: readonly Command[] = [
  {
    name: "ring",
    arguments: [
      { syntax: "[key]", summary: 'the word "key", to look up a single key' },
      { syntax: "[name]", summary: "the key to look up" },
    ],
    options: [],
    summary: "show each node's share of the keys",
    details: [
      "With the word key and the name of a key, the command shows the slot, shard,",
      "group, leader and replicas of that key. The key need not exist.",
    ],
    examples: ["ring", "ring key user:1"],
    takesKeys: false,
    usesKeyspace: true,
    plan: ([what, key]) => {
      if (what !== undefined && (fromUtf8(what) !== "key" || key === undefined)) {
        throw new UsageError("ring takes no arguments, or the word key and a key: see help ring.");
      }
      return async ({ client }) =>
        key === undefined ? ringReply(await client.topology()) : placeReply(await placeOf(client, key));
    },
  },
  {
    name: "explain",
    arguments: [KEY],
    options: [],
    summary: "show the shard and the files that hold a key",
    details: [
      "The command lists the memtables and table files in which the leader searches for",
      "the key, in that order. In a leaderless keyspace, it also shows the version of",
      "the key on each replica.",
    ],
    examples: ["explain user:1"],
    takesKeys: true,
    plan:
      ([key]) =>
      async ({ client }) => {
        const explanation = await client.explain(key!);
        // The request may have found a new leader, so the topology is read after it.
        return explanationReply(await placeOf(client, key!), explanation);
      },
  },
];

/** Where a key belongs. */
interface Place extends SlotLocation {
  readonly key: Uint8Array;
  readonly shards: number;
}

async function placeOf(client: Client, key: Uint8Array): Promise<Place> {
  const topology = await client.topology();
  return { key, shards: topology.shards.length, ...locateSlot(topology, client.keyspaceSlot ?? slotOf(key)) };
}

function placeReply(place: Place): Reply {
  return { ok: place.leader !== null, text: () => placeText(place), json: () => placeJson(place) };
}

function placeText({ key, slot, shard, shards, group, leader, replicas }: Place): string {
  const lines: [string, string][] = [
    ["key", quote(key)],
    ["slot", String(slot)],
    [
      "shard",
      `${shard} of ${shards}${group === undefined ? "" : `, in the Raft group of ${formatRange(group)}`}`,
    ],
    ["leader", leader ?? "none"],
    ["replicas", replicas.map(({ id, address }) => `${id} at ${address ?? "?"}`).join(", ")],
  ];
  return lines.map(([name, fact]) => `${name.padEnd(9)} ${fact}`).join("\n");
}

const placeJson = ({ key: _key, shards: _shards, ...location }: Place): SlotLocation => location;

function explanationReply(place: Place, explanation: KeyExplanation): Reply {
  return {
    ok: explanation.valueBytes !== null,
    text: (look) =>
      [
        `${placeText(place)}\n${valueText(explanation)}`,
        ...versionsTable(explanation, look),
        stepsTable(explanation, look),
      ].join("\n\n"),
    json: () => ({ ...placeJson(place), ...explanation }),
  };
}

function valueText({ type, valueBytes, expiresAtMs, steps }: KeyExplanation): string {
  const last = steps.at(-1);
  if (valueBytes === null) {
    const isMissing = last === undefined || last.verdict === "nothing" || last.verdict === "filtered";
    return `value     none: the key ${isMissing ? "was not found" : `is ${last.verdict}`}`;
  }
  const expiry = expiresAtMs === null ? "" : `, expires ${showTime(expiresAtMs)}`;
  return `value     ${type === undefined ? "" : `${type} of about `}${counted(valueBytes, "byte")}${expiry}`;
}

const VERDICTS: Readonly<Record<string, string>> = {
  filtered: "not found (bloom filter)",
  nothing: "not found",
  value: "found",
  deleted: "deleted (tombstone)",
  "range deleted": "deleted (range tombstone)",
  expired: "expired",
};

function stepsTable({ steps }: KeyExplanation, look: Look): string {
  const table = plainTable(["step", "place", "level", "table", "result"], look, { right: [0, 2, 3] });
  for (const [i, { place, level, table: file, verdict }] of steps.entries()) {
    table.push([String(i + 1), place, String(level ?? ""), String(file ?? ""), VERDICTS[verdict] ?? verdict]);
  }
  return table.toString();
}

/** What each replica of a leaderless keyspace has. */
function versionsTable({ versions }: KeyExplanation, look: Look): readonly string[] {
  if (versions === undefined) return [];
  const table = plainTable(["replica", "has", "since", "version"], look);
  for (const { node, state, changedAtMs, version } of versions) {
    const since = changedAtMs === null ? "-" : new Date(changedAtMs).toISOString();
    table.push([node, state === "unknown" ? "no response" : state, since, version ?? "-"]);
  }
  return [table.toString()];
}

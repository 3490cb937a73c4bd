/** Damages a table of a demo node, makes the node look for the damage, and reports what follows. */
import { closeSync, existsSync, openSync, readdirSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import { nodeId } from "../../protocol/ids.ts";
import { INTEGER } from "../client/answers.ts";
import { Client } from "../client/cluster-client.ts";
import type { Clock } from "../env/env.ts";
import { checkFiles } from "../health/damage.ts";
import { pause } from "../migration/job.ts";
import type { SupervisedNode } from "./supervised-node.ts";

const GARBAGE = Buffer.from("DAMAGED!");
const POLL_MS = 50;

/** Returns the name of the damaged table, or `undefined` if the node has none. */
export function damageLargestTable({ directory }: SupervisedNode): string | undefined {
  const folder = join(directory, "engine");
  const [largest] = (existsSync(folder) ? readdirSync(folder) : [])
    .filter((name) => name.endsWith(".table"))
    .map((name) => ({ name, bytes: statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0 }))
    .sort((a, b) => b.bytes - a.bytes);
  if (largest === undefined) return undefined;
  const descriptor = openSync(join(folder, largest.name), "r+");
  try {
    writeSync(descriptor, GARBAGE, 0, GARBAGE.length, Math.floor(largest.bytes / 2));
  } finally {
    closeSync(descriptor);
  }
  return largest.name;
}

/** Starts a scrub, and reports until the node is intact again. Rejects with `FlotillaError`. */
export async function followRepair(
  client: Client,
  { id, address }: SupervisedNode,
  clock: Clock,
  report: (text: string) => void,
): Promise<void> {
  const request = { kind: "maintainDisk", node: nodeId(id), action: "scrub" } as const;
  await Client.runnerOf(client).run(request, INTEGER, { address });
  let isFound = false;
  for (; ; await pause(clock, POLL_MS)) {
    const status = await client.status({ scope: "node", address });
    const { last, running } = status.scrub;
    const isDamaged = [...checkFiles(status)].length > 0;
    if (!isFound && (isDamaged || (running === undefined && last?.damagedFiles))) {
      isFound = true;
      report(`${id} has found the damage. It keeps voting while it copies its data from the other nodes.`);
    }
    if (isDamaged || (running !== undefined && !isFound)) continue;
    report(isFound ? `${id} has repaired itself.` : `${id} no longer needed the damaged table.`);
    return;
  }
}

/**
 * Hashes whose fields expire: the cost of commands on a large one, and how long other clients wait while its
 * fields are removed.
 */
import { hashOf } from "../../src/data/hashed-keys.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { formatNumber, tableOf, tell } from "../harness/output.ts";
import { type BenchNode, memberAt, type Part, startNode } from "./bench-node.ts";
import { costsOf, type Operation } from "./cost.ts";
import { longestDelayMs } from "./delay.ts";

const SMALL = 1000;
const LARGE = 1_000_000;
const BATCH = 1000;
const DAY_MS = 86_400_000;
const POLL_MS = 200;
/** Less than this is left of a hash once its fields are removed. */
const EMPTY_BYTES = 4096;

const OPERATIONS: readonly Operation[] = [
  { name: "HGET, random", type: "hash", command: (key, index) => ["HGET", key, memberAt(index)] },
  { name: "HLEN", type: "hash", command: (key) => ["HLEN", key] },
  {
    name: "HEXPIRE, random",
    type: "hash",
    command: (key, index) => ["HEXPIRE", key, "172800", "FIELDS", "1", memberAt(index)],
  },
];

export const measureFields: Part = async (share) => {
  await using node = await startNode();
  const sizes = [SMALL, Math.round(LARGE * share)] as const;
  tell("filling");
  const startMs = Date.now();
  for (const size of sizes) await fillExpiring(node, `hash:${size}`, size, () => Date.now() + DAY_MS);
  const fillMs = Date.now() - startMs;
  const rows: [string, ...number[]][] = [];
  for (const operation of OPERATIONS) {
    tell(operation.name);
    const [small, large] = await costsOf(node, operation, sizes);
    rows.push([operation.name, small, large, large / small]);
  }

  tell("filling again");
  const deadline = Date.now() + Math.round(1.3 * fillMs) + 1000;
  // Without this field, the leader would delete the key as a whole.
  await node.send(["HSET", "due", "kept", "1"], ["SET", "probe", "1"]);
  await fillExpiring(node, "due", sizes[1], () => deadline);
  if (Date.now() >= deadline) throw new Error("the fields expired before all were written");
  await Bun.sleep(deadline - Date.now());
  tell("expiring");
  const delayMs = await longestDelayMs(node, removal(node, "due"));
  return (
    `${tableOf(["command", ...sizes.map((size) => `${formatNumber(size)} fields`), "ratio"], rows)}\n` +
    "CPU time of the node's main thread per command, in microseconds, in pipelines. All fields have a deadline.\n" +
    `${formatNumber(sizes[1])} fields with one deadline were removed in ${formatNumber((Date.now() - deadline) / 1000)} s. ` +
    `The longest GET of another client took ${formatNumber(delayMs)} ms.`
  );
};

/** Adds the fields in the order of the tree, which is several times as fast. */
async function fillExpiring(
  node: BenchNode,
  key: string,
  size: number,
  deadline: () => number,
): Promise<void> {
  const hashes = Array.from({ length: size }, (_, index) => hashOf(utf8(memberAt(index))));
  const indexes = Uint32Array.from(hashes.keys()).sort((a, b) => hashes[a]! - hashes[b]!);
  for (let from = 0; from < size; from += BATCH) {
    const fields = Array.from(indexes.subarray(from, from + BATCH), memberAt);
    const items = fields.flatMap((field) => [field, field]);
    await node.send(["HSETEX", key, "PXAT", String(deadline()), "FIELDS", String(fields.length), ...items]);
  }
}

async function removal(node: BenchNode, key: string): Promise<void> {
  while (Number((await node.send(["MEMORY", "USAGE", key]))[0]) > EMPTY_BYTES) await Bun.sleep(POLL_MS);
}

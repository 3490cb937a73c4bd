/**
 * A node with much more data than memory. The node and its JavaScript heap size themselves as they do in a
 * control group of 512 MiB. The kernel does not enforce that limit, because a control group needs privileges,
 * so the peak shows whether the node would fit.
 */
import { seededRandom } from "../../src/lib/prng.ts";
import { formatNumber, tableOf, tell } from "../harness/output.ts";
import type { Words } from "../harness/servers.ts";
import { concurrently, timeMs } from "../harness/timing.ts";
import { MIB, peakMibOf } from "../harness/usage.ts";
import { payloadsOf } from "../load/payloads.ts";
import {
  type CollectionType,
  fill,
  memberAt,
  type Part,
  readAll,
  SMALL_MACHINE_MIB,
  startNode,
  TYPES,
} from "./bench-node.ts";

const COLLECTIONS = 512;
const ELEMENTS = 1024;
const ELEMENT_BYTES = 4096;
const RANDOM_READS = 50_000;
const PIPELINE = 50;
const WRITERS = 2;
const RETRY_MS = 500;
const RETRIES_MAX = 120;

/** A command that reads one element, and its reply. */
const LOOKUPS: Record<CollectionType, (key: string, index: number, element: string) => [Words, unknown]> = {
  list: (key, index, element) => [["LINDEX", key, String(index)], element],
  hash: (key, index, element) => [["HGET", key, memberAt(index)], element],
  set: (key, _, element) => [["SMISMEMBER", key, element], [1]],
  zset: (key, index, element) => [["ZRANK", key, element], index],
  stream: (key, index, element) => [
    ["XRANGE", key, `1-${index}`, `1-${index}`],
    [[`1-${index}`, ["field", element]]],
  ],
};

export const measureMemory: Part = async (share) => {
  await using node = await startNode({ machineMib: SMALL_MACHINE_MIB });
  const count = Math.round(COLLECTIONS * share);
  const payloadAt = payloadsOf(ELEMENT_BYTES);
  const typeOf = (n: number): CollectionType => TYPES[n % TYPES.length]!;
  const rows: [string, ...number[]][] = [];
  const phase = async (name: string, elements: number, work: () => Promise<unknown>): Promise<void> => {
    tell(name);
    const seconds = (await timeMs(work)) / 1000;
    rows.push([name, seconds, elements / seconds, peakMibOf(node.process)]);
  };

  const numbers = Array(count).keys();
  const writeCollection = async (n: number, attempt = 0): Promise<void> => {
    try {
      if (attempt > 0) await node.send(["DEL", `c:${n}`]);
      await fill(node, typeOf(n), `c:${n}`, ELEMENTS, (index) => payloadAt(n * ELEMENTS + index));
    } catch (error) {
      // The node refuses writes while its compactions lag. A repeated XADD may then come after a later one,
      // and fail.
      if (!/ID specified in XADD/.test((error as Error).message) || attempt === RETRIES_MAX) throw error;
      await Bun.sleep(RETRY_MS);
      await writeCollection(n, attempt + 1);
    }
  };
  const write = async (): Promise<void> => {
    for (const n of numbers) await writeCollection(n);
  };
  await phase("write", count * ELEMENTS, () => concurrently(WRITERS, write));

  const random = seededRandom(1);
  await phase("read at random", RANDOM_READS * share, async () => {
    for (let done = 0; done < RANDOM_READS * share; done += PIPELINE) {
      const lookups = Array.from({ length: PIPELINE }, () => {
        const [n, index] = [random.below(count), random.below(ELEMENTS)];
        return LOOKUPS[typeOf(n)](`c:${n}`, index, payloadAt(n * ELEMENTS + index));
      });
      const replies = await node.send(...lookups.map(([command]) => command));
      const wrong = lookups.find(([, expected], i) => !Bun.deepEquals(replies[i], expected));
      if (wrong !== undefined) throw new Error(`${wrong[0].slice(0, 2).join(" ")} returned a wrong element`);
    }
  });

  await phase("read everything", count * ELEMENTS, async () => {
    for (let n = 0; n < count; n++) {
      const [reply] = await node.send(readAll(typeOf(n), `c:${n}`));
      const { length } = Object.keys(reply as object);
      if (length !== ELEMENTS) throw new Error(`c:${n} has ${length} elements, expected ${ELEMENTS}`);
    }
  });
  return [
    tableOf(["phase", "seconds", "elements a second", "peak resident so far, MiB"], rows),
    `${formatNumber(count)} collections of all types with elements of ${ELEMENT_BYTES} bytes: ${formatNumber((count * ELEMENTS * ELEMENT_BYTES) / MIB)} MiB, ${formatNumber(node.diskBytes() / MIB)} MiB on disk.`,
    `The node is sized for ${SMALL_MACHINE_MIB} MiB. The kernel does not enforce that limit.`,
  ].join("\n");
};

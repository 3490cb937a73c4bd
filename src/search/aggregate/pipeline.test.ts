import { heapStats } from "bun:jsc";
import { expect, test } from "bun:test";
import { seededRandom } from "../../lib/prng.ts";
import { parseDefinition } from "../definition.ts";
import { parseAggregate } from "./aggregate-command.ts";
import { Pipeline } from "./pipeline.ts";

const ROWS = 30_000;
/** Keeps the collector from freeing an earlier pipeline during a measurement. */
const measured: Pipeline[] = [];

function heapBytes(): number {
  Bun.gc(true);
  return heapStats().heapSize;
}

test.each([
  "LOAD 1 n",
  `SORTBY 1 @n MAX ${ROWS}`,
  "GROUPBY 1 @n",
  "GROUPBY 1 @n REDUCE SUM 1 @n",
  "GROUPBY 1 @n REDUCE TOLIST 1 @n",
  "GROUPBY 1 @n REDUCE COUNT 0",
  "GROUPBY 1 @n REDUCE QUANTILE 2 @n 0.5",
  "GROUPBY 1 @n REDUCE FIRST_VALUE 1 @n",
  "GROUPBY 1 @n REDUCE RANDOM_SAMPLE 2 @n 3",
  "APPLY format('buyer-%s',@n) AS text GROUPBY 1 @text",
  "APPLY format('buyer-%s',@n) AS text GROUPBY 2 @text @n",
])("%s accounts for about the memory that it keeps", (text) => {
  const { steps } = parseAggregate(["*", ...text.split(" ")], parseDefinition(["SCHEMA", "n", "NUMERIC"]));
  let heldBytes = 0;
  const hold = (bytes: number): void => {
    heldBytes += bytes;
  };
  const pipeline = new Pipeline(steps, { hold, holdGroups: hold, charge() {}, random: seededRandom(1) });
  measured.push(pipeline);
  const before = heapBytes();
  for (let n = 0; n < ROWS; n++) Array.from(pipeline.add([new Map([["n", n]])]));
  expect(heapBytes() - before).toBeLessThan(1.4 * heldBytes);
});

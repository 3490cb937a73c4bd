/**
 * A shopping cart in the leaderless keyspace `carts`. Without arguments, it shows the cart. `add <item>` and
 * `merge` replace the siblings with their union, as Dynamo's cart does (Dynamo §4.4). With `--one`, one
 * replica is enough for each read and write.
 */
import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { connect } from "flotilla";
import { decodeVector } from "../../src/leaderless/core/record-format.ts";
import { type Actor, msOf } from "../../src/leaderless/core/version.ts";

const given = parseArgs({ options: { one: { type: "boolean" } }, allowPositionals: true });
const consistency = given.values.one ? "one" : "quorum";
const [action, ...added] = given.positionals;
if (action !== undefined && action !== "add" && action !== "merge")
  throw new Error(`${action} is not an action: use add <item> or merge`);

using store = await connect(process.env.FLOTILLA_ADDR?.split(","));
const carts = await store.keyspace("carts");

if (action !== undefined) {
  const { values, context } = await carts.getSiblings("ada", { consistency });
  const items = new Set([...values.flatMap((value) => textOf(value).split(", ")), ...added]);
  await carts.put("ada", [...items].sort().join(", "), { context, consistency });
}

const { values, context } = await carts.getSiblings("ada", { consistency });
for (const value of values) console.log(`value    ${textOf(value)}`);
// An application treats the context as opaque bytes. Only a course looks inside.
const dots = decodeVector(context).map(
  ({ actor, timestamp }) => `${nodeOf(actor)} at ${timeOf(msOf(timestamp))}`,
);
console.log(`context  [${dots.sort().join(", ")}]`);

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}

function timeOf(ms: number): string {
  return new Date(ms).toISOString().slice(11, 23);
}

/** An actor is the beginning of the random id of a node's data directory. */
function nodeOf(actor: Actor): string {
  const digits = actor.toString(16).padStart(12, "0");
  const idOf = (node: string): string =>
    JSON.parse(readFileSync(`data/course/${node}/identity.json`, "utf8")).incarnation;
  return ["n1", "n2", "n3"].find((node) => idOf(node).startsWith(digits)) ?? digits;
}

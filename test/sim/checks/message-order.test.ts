import { expect, test } from "bun:test";
import type { ListTransaction } from "../serializability/history.ts";
import { assertMessageOrder } from "./message-order.ts";

/** A PUBLISH by default. Its message is its position. */
type Sample = Partial<ListTransaction>;

function check(samples: readonly Sample[], received: string): void {
  const common = { connection: "p", form: "PUBLISH", invokedAtMs: 0, returnedAtMs: 1, operations: [] };
  assertMessageOrder(
    samples.map((sample, at) => ({ ...common, outcome: "committed", message: String(at), ...sample })),
    [...received].map((message) => ({ subscriber: "s", message })),
  );
}

const script = (shard: number): Sample => ({ form: "EVAL", order: { shards: [shard], lane: [shard] } });
const FAILED: Sample = { form: "SET", outcome: "unknown", error: "TIMEOUT" };
const SKIPPED: Sample = {
  outcome: "aborted",
  error: "CLUSTERDOWN an earlier command of this connection has failed; nothing was done",
};

test.each<[string, RegExp, Sample[], string]>([
  ["reversed messages", /reverse order/, [{}, {}], "10"],
  ["reversed messages of two groups", /reverse order/, [script(0), script(1)], "10"],
  ["reversed messages of one group", /reverse order/, [script(0), script(0)], "10"],
  ["a script that overtakes PUBLISH", /reverse order/, [{}, script(0)], "10"],
  ["a duplicate", /twice/, [{}], "00"],
  ["an invented message", /never sent/, [{}], "1"],
  ["a refused message", /refused/, [FAILED, SKIPPED], "1"],
  ["a message behind a failed write", /behind a failed/, [FAILED, {}, SKIPPED], "1"],
])("the check finds %s", (_name, problem, samples, received) => {
  expect(() => check(samples, received)).toThrow(problem);
});

test.each<[string, Sample[], string]>([
  ["a missing message", [{}, {}, {}], "02"],
  ["any order of two connections", [{}, { connection: "q" }], "10"],
  ["a message that the node may have read after a failure", [FAILED, {}, FAILED, SKIPPED], "1"],
  ["a message that an overloaded node has missed", [{ outcome: "aborted", error: "TRYAGAIN" }], "0"],
])("the check accepts %s", (_name, samples, received) => {
  expect(() => check(samples, received)).not.toThrow();
});

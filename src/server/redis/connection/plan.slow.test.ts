/** Commands at the limits of a call, on every node of a cluster. Two of the nodes have to forward them. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { sizeOfStep } from "../../../../protocol/client/call-codec.ts";
import { STEP_BYTES_MAX, VALUE_BYTES_MAX } from "../../../../protocol/limits.ts";
import { type MemoryNode, startMemoryNodes } from "../../../../test/support/server/memory-node.ts";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { utf8 } from "../../../lib/bytes.ts";

/** The three nodes compact their tables on this event loop, which takes half a minute on a busy machine. */
const REQUEST_TIMEOUT_MS = 90_000;

let nodes: MemoryNode[];
beforeAll(async () => {
  nodes = await startMemoryNodes(3, {
    timings: { tickMs: 50, electionTimeoutMs: 1000, requestTimeoutMs: REQUEST_TIMEOUT_MS },
  });
});
afterAll(() => Promise.all(nodes.map(({ node }) => node.stop())));

/** A MULTI block that ends with `last`, and whose commands have `bytes` bytes. */
function blockOf(bytes: number, last: string[]): string[][] {
  const largest = ["SET", "m", "x".repeat(VALUE_BYTES_MAX)];
  const size = (command: string[]): number => sizeOfStep(command.map(utf8));
  const rest = "x".repeat(VALUE_BYTES_MAX + bytes - 3 * size(largest) - size(last));
  return [["MULTI"], largest, largest, ["SET", "m", rest], last, ["EXEC"]];
}

test.each([0, 1, 2])(
  "node %d swaps the largest value, and returns more values than fit into a call",
  async (index) => {
    using client = await RespClient.connect(nodes[index]!.port);
    const value = String(index).repeat(VALUE_BYTES_MAX);
    const bulk = `$${value.length}\r\n${value}`;
    expect(await client.call("SET", "a", value)).toBe("+OK");
    expect((await client.call("GETSET", "a", value)) === bulk).toBe(true);
    expect((await client.call("MGET", "a", "none", "a")) === `*3\r\n${bulk}\r\n$-1\r\n${bulk}`).toBe(true);
  },
);

test.each([0, 1, 2])(
  "node %d executes the largest transaction, also if it calls a function",
  async (index) => {
    using client = await RespClient.connect(nodes[index]!.port);
    const exec = async (bytes: number, ...last: string[]) =>
      (await client.pipeline(blockOf(bytes, last))).at(-1);
    expect(await exec(STEP_BYTES_MAX, "DEL", "m")).toBe("*4\r\n+OK\r\n+OK\r\n+OK\r\n:1");
    expect(await exec(STEP_BYTES_MAX + 1, "DEL", "m")).toStartWith("-EXECABORT");
    const library =
      "#!lua name=l\nredis.register_function('f', function(k) return redis.call('DEL', k[1]) end)";
    await client.call("FUNCTION", "LOAD", "REPLACE", library);
    expect(await exec(STEP_BYTES_MAX, "FCALL", "f", "1", "m")).toBe("*4\r\n+OK\r\n+OK\r\n+OK\r\n:1");
    expect(await client.call("EXISTS", "m")).toBe(":0");
  },
);

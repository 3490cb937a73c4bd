import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import { ByteWriter } from "../../../protocol/cbor.ts";
import {
  decodeResult,
  encodePipeline,
  type Pipeline,
  type Step,
} from "../../../protocol/client/call-codec.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { type MemoryNode, startMemoryNodes } from "../../../test/support/server/memory-node.ts";
import { fromUtf8, utf8 } from "../../lib/bytes.ts";
import { scriptOf } from "../lua/script.ts";

let server: MemoryNode;
beforeAll(async () => {
  server = (await startMemoryNodes(1))[0]!;
});
afterAll(() => server.node.stop());

const CALL = { kind: "call", stamp: NO_SESSION, key: utf8(""), protocolVersion: 2 } as const;
const command = (text: string): Uint8Array[] => text.split(" ").map(utf8);
const script = (text: string): Uint8Array[] => ["EVAL", text, "0"].map(utf8);

interface Result {
  readonly replies: string[];
  readonly messages: string[];
}

async function send(steps: readonly Step[], scripts: Pipeline["scripts"] = []): Promise<Result> {
  const commands = encodePipeline(new ByteWriter(), { database: "0", scripts, steps });
  const { value } = await server.handler.send({ ...CALL, commands }, "value");
  const { replies, messages } = decodeResult(value!);
  return {
    replies: replies.map((reply) => fromUtf8(reply).trimEnd()),
    messages: messages.map(({ content }) => fromUtf8(content)),
  };
}

/** On a busy machine a pipeline may end after any step. */
async function sendAll(steps: readonly Step[]): Promise<Result> {
  const all: Result = { replies: [], messages: [] };
  while (all.replies.length < steps.length) {
    const { replies, messages } = await send(steps.slice(all.replies.length));
    all.replies.push(...replies);
    all.messages.push(...messages);
  }
  return all;
}

test("an aborted step loses its writes and messages, and the other steps keep theirs", async () => {
  const block = (...texts: string[]): Step => ({ watched: [], commands: texts.map(command) });
  const result = await sendAll([
    block("INCR n", "PUBLISH c kept"),
    block("INCR n", "PUBLISH c lost", "NOTYET"),
    script("redis.call('incr', 'n') redis.call('publish', 'c', 'lost') return ('x'):rep(1e9)"),
    command("INCR n"),
  ]);
  expect(result).toEqual({
    replies: [
      "*2\r\n:1\r\n:0",
      expect.stringContaining("earlier version"),
      expect.stringContaining("nothing was changed"),
      ":2",
    ],
    messages: ["kept"],
  });
});

test.each([
  [20_000, "INCR a; GET long", 1],
  [20_000, "GET long; INCR a", 2],
  [20_000, "INCR a; GET long; INCR a", 3],
  [300_000, "INCR a; GET long; INCR a", 1],
])("with a value of %d bytes, the call %s executes %d steps", async (bytes, steps, executed) => {
  await server.handler.put("long", utf8("x".repeat(bytes)));
  using _frozen = spyOn(performance, "now").mockReturnValue(performance.now());
  expect((await send(steps.split("; ").map(command))).replies).toHaveLength(executed);
});

test.each([
  [
    "slow",
    script(
      "local function us() local t = redis.call('time') return t[1] * 1e6 + t[2] end local s = us() while us() < s + 8000 do end",
    ),
  ],
  ["large", command(`SET large ${"x".repeat(600_000)}`)],
])("a pipeline ends after a %s step", async (_name, step) => {
  expect((await send([step, command("INCR later")])).replies).toHaveLength(1);
  expect(await server.handler.keys()).not.toContain("later");
});

test("the leader asks once for the text of a script, before it executes anything", async () => {
  const { sha, text } = scriptOf(utf8("return redis.call('incr', 's')"));
  const call = command(`EVALSHA ${sha.toUpperCase()} 0`);
  expect((await send([command("INCR s"), call], [{ sha, text: undefined }])).replies).toEqual([]);
  expect((await send([call], [{ sha, text }])).replies).toEqual([":1"]);
  expect((await send([call], [{ sha, text: undefined }])).replies).toEqual([":2"]);
  expect((await send([call])).replies[0]).toStartWith("-NOSCRIPT");
});

/**
 * Malformed and excessive input to a running node. Each connection must end with a reason, memory must stay
 * bounded, and other clients must not notice anything.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { ByteWriter } from "../../protocol/cbor.ts";
import { decodeResponse } from "../../protocol/client/response-codec.ts";
import type { ErrorName } from "../../protocol/errors.ts";
import { beginFrame, endFrame, FrameReader } from "../../protocol/frame.ts";
import { CLIENT_FRAME_BYTES_MAX, LARGE_FRAME_BYTES_MAX } from "../../protocol/limits.ts";
import type { Consistency } from "../../protocol/messages.ts";
import { encodePreamble, parsePreambleReply } from "../../protocol/preamble.ts";
import { concatBytes, fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { type Random, seededRandom } from "../../src/lib/prng.ts";
import { DEFAULT_SERVER_LIMITS } from "../../src/net/limits.ts";
import { BackgroundClient } from "../support/background-client.ts";
import { eventually } from "../support/eventually.ts";
import { keyOfEachShard } from "../support/keys.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { RawConnection, requestBytes } from "../support/raw-connection.ts";
import { testSeed } from "../support/seed.ts";
import { sharedCluster } from "../support/shared-cluster.ts";

const SEED = testSeed("hostile");
const MIB = 1024 * 1024;

// Hooks run in the order of their declaration, so the background client stops before its cluster.
afterAll(() => backgroundClient.stop());

/** All tests share one cluster, since hostile input must not have lasting effects either. */
/** A node closes a refused connection at once, and does not leave that to its timeouts. */
const REFUSAL_MS_MAX = DEFAULT_SERVER_LIMITS.handshakeMsMax / 2;

const cluster = sharedCluster({ shards: 4 });
let node: NodeProcess;
let backgroundClient: BackgroundClient;

beforeAll(async () => {
  node = cluster().nodes[0]!;
  backgroundClient = new BackgroundClient(await cluster().connect(), node);
});

/** A valid frame with one error, which `spoil` makes. */
function frame(
  type: number,
  body: Uint8Array,
  spoil: (bytes: Uint8Array) => void = () => undefined,
): Uint8Array {
  const writer = new ByteWriter();
  const mark = beginFrame(writer, type, 0, 7);
  writer.append(body);
  endFrame(writer, mark);
  const bytes = writer.copy();
  spoil(bytes);
  return bytes;
}

const setLength = (length: number) => (bytes: Uint8Array) =>
  new DataView(bytes.buffer, bytes.byteOffset).setUint32(0, length);

/** The error frame at the end of a binary connection. */
function lastWords(bytes: Uint8Array): { error: ErrorName; message: string } {
  const reader = new FrameReader(CLIENT_FRAME_BYTES_MAX);
  reader.push(bytes);
  const last = reader.next();
  if (last === undefined)
    throw new Error(`no frame in ${bytes.length} bytes: ${Buffer.from(bytes).toString("hex")}`);
  const response = decodeResponse(last);
  if (response.kind !== "error") throw new Error(`the node answered ${response.kind}`);
  return response;
}

describe("the node closes a binary connection with a reason for", () => {
  const PING = 32;
  const cases: [string, Uint8Array, ErrorName][] = [
    [
      "a length above the limit",
      frame(PING, Uint8Array.of(0x80), setLength(LARGE_FRAME_BYTES_MAX + 1)),
      "TOO_LARGE",
    ],
    ["the largest length", frame(PING, Uint8Array.of(0x80), setLength(0xffffffff)), "TOO_LARGE"],
    ["a length too short for a frame", frame(PING, Uint8Array.of(0x80), setLength(3)), "BAD_FRAME"],
    [
      "a wrong checksum",
      frame(PING, Uint8Array.of(0x80), (bytes) => {
        bytes[bytes.length - 1]! ^= 1;
      }),
      "BAD_FRAME",
    ],
    [
      "a flipped bit in the body",
      frame(PING, Uint8Array.of(0x80), (bytes) => {
        bytes[10]! ^= 0x40;
      }),
      "BAD_FRAME",
    ],
  ];
  for (const [name, bytes, error] of cases) {
    test(name, async () => {
      const connection = await RawConnection.open(node.port);
      await connection.handshake();
      connection.send(bytes);
      const last = lastWords(await connection.untilClosed(REFUSAL_MS_MAX));
      expect(last.error).toBe(error);
      expect(last.message.length).toBeGreaterThan(10);
      connection.close();
    });
  }

  const greetings: [string, Uint8Array, ErrorName][] = [
    ["a wrong magic number", Uint8Array.of(0xf1, 0x46, 0x4c, 0x55, 1, 1, 1, 0), "BAD_FRAME"],
    ["versions that no node supports", encodePreamble("client", 200, 201), "UNSUPPORTED_VERSION"],
    ["versions in the wrong order", encodePreamble("client", 2, 1), "BAD_FRAME"],
    ["an unknown role", Uint8Array.of(0xf1, 0x46, 0x4c, 0x54, 9, 1, 1, 0), "BAD_FRAME"],
  ];
  for (const [name, bytes, error] of greetings) {
    test(name, async () => {
      const connection = await RawConnection.open(node.port);
      connection.send(bytes);
      const reply = parsePreambleReply(await connection.untilClosed(REFUSAL_MS_MAX), 0);
      expect(reply).toMatchObject({ kind: "reply", error, version: 0 });
      expect(reply.kind === "reply" && reply.message.length).toBeGreaterThan(10);
      connection.close();
    });
  }

  test("an invalid request in a valid frame gets an error, and the connection stays open", async () => {
    const connection = await RawConnection.open(node.port);
    await connection.handshake();
    for (const bytes of [
      frame(99, Uint8Array.of(0x80)),
      frame(16, Uint8Array.of(0xff)),
      frame(16, new Uint8Array(0)),
    ]) {
      connection.send(bytes);
      expect(await connection.response()).toMatchObject({ kind: "error", error: "BAD_REQUEST" });
    }
    expect(await connection.request({ kind: "ping" })).toEqual({ kind: "pong" });
    connection.close();
  });
});

describe("the node closes a Redis connection with a reason for", () => {
  const cases: [string, string, string][] = [
    ["too many arguments", "*99999999999\r\n", "-ERR Protocol error: invalid multibulk length"],
    [
      "an argument above the size limit",
      "*1\r\n$99999999999\r\n",
      "-ERR Protocol error: invalid bulk length",
    ],
    ["an argument of negative length", "*1\r\n$-5\r\n", "-ERR Protocol error: invalid bulk length"],
    [
      "something else in the place of an argument",
      "*1\r\n+PING\r\n",
      "-ERR Protocol error: expected '$', got '+'",
    ],
    ["an endless line", "x".repeat(100_000), "-ERR Protocol error: too big inline request"],
  ];
  for (const [name, text, reason] of cases) {
    test(name, async () => {
      const connection = await RawConnection.open(node.port);
      connection.send(utf8(text));
      expect(fromUtf8(await connection.untilClosed(REFUSAL_MS_MAX))).toStartWith(reason);
      connection.close();
    });
  }

  test("an HTTP request", async () => {
    const connection = await RawConnection.open(node.port);
    connection.send(utf8("POST / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"));
    await connection.untilClosed(REFUSAL_MS_MAX);
    connection.close();
  });
});

test("connections that were closed before the node accepts them do no harm", async () => {
  // The kernel accepts them while the node is frozen. When it resumes, it gets sockets that are already
  // closed.
  node.pause();
  try {
    for (let i = 0; i < 50; i++) {
      const connection = await RawConnection.open(node.port);
      connection.send(encodePreamble("client"));
      connection.close();
    }
  } finally {
    node.resume();
  }
  await backgroundClient.expectUndisturbed();
  expect(node.isRunning).toBe(true);
});

test("clients that stall, do not read or send noise are disconnected, with bounded memory and no effect on others", async () => {
  await backgroundClient.expectUndisturbed();
  const before = node.residentBytes();
  let highest = before;
  const watch = setInterval(() => {
    highest = Math.max(highest, node.residentBytes());
  }, 50);
  try {
    const cutOff = [
      untilStalledIsCutOff(encodePreamble("client").subarray(0, 5)),
      untilStalledIsCutOff(utf8("*2\r\n$3")),
    ];
    const large = await putLarge();
    const deaf = await Promise.all(DEAF.map((kind) => openDeaf(large, kind)));
    const noise = await sendNoise(seededRandom(SEED));
    console.log(`${noise} connections with random bytes, seed ${SEED}`);
    await backgroundClient.expectUndisturbed();
    await Promise.all(cutOff);
    await backgroundClient.expectUndisturbed();
    const patienceMs = DEFAULT_SERVER_LIMITS.unreadReplyMsMax + 10_000;
    await eventually(
      "the node disconnects clients that do not read",
      () =>
        node.lines.filter((line) => / disconnected a client .*bytes of replies/.test(line)).length >=
        deaf.length,
      { deadlineMs: patienceMs },
    );
    for (const connection of deaf) connection.close();
  } finally {
    clearInterval(watch);
  }
  await backgroundClient.expectUndisturbed();
  console.log(
    `resident: ${mib(before)} MiB before, ${mib(highest)} MiB at most, ${mib(node.residentBytes())} MiB after`,
  );
  // Each of them requested a gibibyte.
  expect(highest - before).toBeLessThan(DEAF.length * DEFAULT_SERVER_LIMITS.replyBytesMax);
  expect(cluster().nodes.every(({ isRunning }) => isRunning)).toBe(true);
});

/** Starts a valid message and never completes it. Resolves when the node has closed the connection. */
async function untilStalledIsCutOff(beginning: Uint8Array): Promise<void> {
  const connection = await RawConnection.open(node.port);
  connection.send(beginning);
  await connection.untilClosed(DEFAULT_SERVER_LIMITS.handshakeMsMax + 5000);
  connection.close();
}

const LARGE_BYTES = 100 * 1024;
/** The kind of request of each client that does not read. */
const DEAF = ["stale", "stale", "linearizable", "linearizable", "text", "text"] as const;

/** Puts a large value in a shard that the node leads. */
async function putLarge(): Promise<Uint8Array> {
  const { shards } = await cluster().untilServing();
  const led = shards.findIndex(({ leader }) => leader === node.id);
  const key = keyOfEachShard(shards.length, "large")[led]!;
  const client = await cluster().connect();
  await client.put(key, new Uint8Array(LARGE_BYTES));
  return utf8(key);
}

/** Requests a gibibyte in either protocol and reads nothing of it. */
async function openDeaf(key: Uint8Array, kind: Consistency | "text"): Promise<RawConnection> {
  const connection = await RawConnection.open(node.port);
  if (kind !== "text") await connection.handshake();
  connection.pauseReading();
  const get =
    kind === "text"
      ? utf8(`GET ${fromUtf8(key)}\r\n`)
      : requestBytes({ kind: "get", key, consistency: kind });
  connection.send(concatBytes(new Array<Uint8Array>(Math.ceil((1024 * MIB) / LARGE_BYTES)).fill(get)));
  return connection;
}

/** Sends random bytes over several connections. Resolves to their number once all have ended. */
async function sendNoise(random: Random): Promise<number> {
  const beginnings = [
    new Uint8Array(0),
    Uint8Array.of(0xf1),
    encodePreamble("client"),
    encodePreamble("peer"),
    utf8("*3\r\n$3\r\nSET\r\n"),
    concatBytes([encodePreamble("client"), requestBytes({ kind: "ping" })]),
  ];
  const rounds = 15;
  const atOnce = 20;
  for (let round = 0; round < rounds; round++) {
    await Promise.all(
      Array.from({ length: atOnce }, async () => {
        const noise = new Uint8Array(random.below(32 * 1024));
        for (let i = 0; i < noise.length; i++) noise[i] = random.below(256);
        const beginning = beginnings[random.below(beginnings.length)]!;
        const connection = await RawConnection.open(node.port);
        connection.send(concatBytes([beginning, noise]));
        connection.finish();
        await connection.untilClosed(DEFAULT_SERVER_LIMITS.handshakeMsMax + 5000);
        connection.close();
      }),
    );
  }
  return rounds * atOnce;
}

const mib = (bytes: number): string => (bytes / MIB).toFixed(0);

import { expect, test } from "bun:test";
import { beginFrame, endFrame, FrameReader } from "../../protocol/frame.ts";
import { groupId } from "../../protocol/ids.ts";
import { LARGE_FRAME_BYTES_MAX } from "../../protocol/limits.ts";
import { FrameParts, LANES } from "../../protocol/peer/frame-parts.ts";
import { PEER_TYPES } from "../../protocol/peer/peer-codec.ts";
import { testSeed } from "../../test/support/seed.ts";
import type { Connection } from "../env/env.ts";
import { seededRandom } from "../lib/prng.ts";
import { LARGE_BYTES } from "../time/pauses.ts";
import { PeerOutput } from "./peer-output.ts";

const SEED = testSeed("peer output");

/** An output on a socket that queues everything until `drain`. A frame's request id identifies it. */
function slowOutput(largeBytes = LARGE_BYTES) {
  const [reader, parts] = [new FrameReader(LARGE_FRAME_BYTES_MAX), new FrameParts()];
  const arrived: number[] = [];
  const usedLanes = new Set<number>();
  const socket = {
    queuedBytes: 0,
    send(bytes: Uint8Array) {
      socket.queuedBytes += bytes.length;
      reader.push(bytes.slice());
      for (let frame = reader.next(); frame !== undefined; frame = reader.next()) {
        if (frame.type === PEER_TYPES.part) usedLanes.add(frame.requestId);
        const whole = frame.type === PEER_TYPES.part ? parts.add(frame) : frame;
        if (whole !== undefined) arrived.push(whole.requestId);
      }
    },
  };
  const output = new PeerOutput(largeBytes, () => {});
  output.reset(socket as Connection);
  output.admitted();
  const write = (id: number, bytes: number, stream?: number) => {
    const start = beginFrame(output.writer, PEER_TYPES.raft, 0, id);
    output.writer.append(new Uint8Array(bytes).fill(id));
    endFrame(output.writer, start);
    if (stream !== undefined) output.assign(groupId(stream), start);
  };
  const drain = () => {
    socket.queuedBytes = 0;
    output.flush();
  };
  return { output, socket, arrived, usedLanes, write, drain };
}

test("each frame arrives once, in the order of its stream", () => {
  const random = seededRandom(SEED);
  const { output, socket, arrived, usedLanes, write, drain } = slowOutput(300_000);
  const streams = Array.from({ length: 500 }, () => random.below(7));
  for (const [id, stream] of streams.entries()) {
    write(id, random.below([10, 5_000, 70_000, 600_000][random.below(4)]!), stream);
    for (let times = random.below(3); times > 0; times--) drain();
    // The socket may be empty before the next flush. A new frame must still not pass those of its stream.
    if (random.below(4) === 0) socket.queuedBytes = 0;
  }
  output.flushAll();
  drain();
  const byStream = (ids: number[]) => ids.toSorted((a, b) => streams[a]! - streams[b]!);
  expect(byStream(arrived)).toEqual(byStream([...streams.keys()]));
  expect([...usedLanes].sort()).toEqual([0, 1, 2, 3]);
  expect([output.queuedBytes, output.ordinaryBytes]).toEqual([0, 0]);
});

test.each([
  ["one long frame", 1, 8_000_000],
  ["many short frames", 8_000, 1_000],
])("urgent frames and other streams pass %s", (_, count, bytes) => {
  const { output, arrived, write, drain } = slowOutput();
  for (let i = 0; i < count; i++) write(1, bytes, 1);
  output.flush();
  write(2, 200_000, 2);
  write(3, 10);
  output.flush();
  expect(arrived.at(-1)).toBe(3);
  expect(output.sentBytes).toBeLessThan(300_000);
  while (!arrived.includes(2)) drain();
  expect(output.sentBytes).toBeLessThan(1_000_000);
});

test("a waiting stream gets the next free lane", () => {
  const { arrived, write, drain } = slowOutput();
  for (let i = 0; i < 20 * LANES; i++) write(1, 300_000, i % LANES);
  write(2, 100_000, LANES);
  while (!arrived.includes(2)) drain();
  expect(arrived.indexOf(2)).toBeLessThanOrEqual(LANES);
});

test("a flush leaves most of a long frame to later turns, even if the socket takes everything", () => {
  const { output, socket, write } = slowOutput();
  socket.send = () => {};
  write(1, 8_000_000, 1);
  output.flush();
  expect(output.sentBytes).toBeWithin(1_000_000, 1_200_000);
  expect(output.canContinue).toBe(true);
});

test("a part for a lane that does not exist is refused", () => {
  const part = { type: PEER_TYPES.part, flags: 0, requestId: 4, body: new Uint8Array(1) };
  expect(() => new FrameParts().add(part)).toThrow("lane 4");
});

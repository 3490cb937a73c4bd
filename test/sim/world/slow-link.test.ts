import { expect, test } from "bun:test";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { MemoryNetwork } from "./network.ts";
import { SimulatedProcess } from "./process.ts";
import { SEND_BUFFER_BYTES } from "./send-buffer.ts";

const SEED = testSeed("slow link");
const MB = 1_000_000;

/** The link from `a` to `b` carries 1 MB a second, takes 20 ms, and buffers 50 KB. */
function twoHosts() {
  const clock = new VirtualClock();
  const network = new MemoryNetwork(clock, seededRandom(SEED));
  network.latencyMsMax = 0;
  network.slowDown(["a", "b"], { megabitsPerSecond: 8, roundTripMs: 40, bufferMs: 50 });
  const process = new SimulatedProcess(clock, (error) => expect.unreachable(error as Error));
  const ignore = { opened() {}, received() {}, closed() {} };
  const connect = (port: number) => {
    const seen = { bytes: 0, drains: 0, hasEnded: false };
    void network.attach("b", process).listen("b", port, {
      ...ignore,
      received(_, bytes) {
        seen.bytes += bytes.length;
      },
      ended() {
        seen.hasEnded = true;
      },
    });
    const socket = network
      .attach("a", process)
      .connect("b", port, { ...ignore, drained: () => seen.drains++ });
    clock.advance(40);
    return { socket, seen };
  };
  return { clock, network, connect };
}

test("bytes arrive at the link's rate after its delay, and the end of the stream follows them", () => {
  const { clock, connect } = twoHosts();
  const { socket, seen } = connect(1);
  socket.send(new Uint8Array(MB));
  socket.finish();
  clock.advance(1019);
  expect(seen.bytes).toBeLessThan(MB);
  expect(seen.hasEnded).toBe(false);
  clock.advance(2);
  expect(seen).toEqual({ bytes: MB, drains: 0, hasEnded: true });
});

test("connections share the rate, and a short message waits only for the link's buffer", () => {
  const { clock, connect } = twoHosts();
  const [first, second, short] = [connect(1), connect(2), connect(3)];
  for (const { socket } of [first, second]) socket.send(new Uint8Array(2 * MB));
  clock.advance(2000);
  for (const { seen } of [first, second]) expect(seen.bytes).toBeWithin(0.9 * MB, 1.1 * MB);
  short.socket.send(new Uint8Array(1));
  clock.advance(69);
  expect(short.seen.bytes).toBe(0);
  clock.advance(55);
  expect(short.seen.bytes).toBe(1);
});

test("the kernel takes megabytes unless its unsent bytes are limited, which does not slow the link", () => {
  for (const [limit, takenMin] of [
    [0, SEND_BUFFER_BYTES],
    [100_000, 150_000],
  ] as const) {
    const { clock, connect } = twoHosts();
    const { socket, seen } = connect(1);
    socket.limitUnsent!(limit);
    socket.send(new Uint8Array(8 * MB));
    expect(8 * MB - socket.queuedBytes).toBeWithin(takenMin, takenMin + 17_000);
    clock.advance(8021);
    expect(seen).toEqual({ bytes: 8 * MB, drains: 1, hasEnded: false });
  }
});

test("a stalled link takes one window, and continues at its rate", () => {
  const { clock, network, connect } = twoHosts();
  const { socket, seen } = connect(1);
  network.setLink("a", "b", "stalled");
  socket.send(new Uint8Array(2 * MB));
  clock.advance(5000);
  network.healAll();
  clock.advance(1000);
  expect(seen.bytes).toBeWithin(0.9 * MB, 1.1 * MB);
});

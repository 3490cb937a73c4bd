/** Pipelining publishers, and many subscribers of one channel on the leader. */
import { callRedis } from "../harness/servers.ts";
import { sum } from "../harness/statistics.ts";
import type { LoadSocket } from "../load/load-socket.ts";
import { connectClients, pipelineOf, sendPipeline } from "../load/redis-load.ts";
import { LOAD_SECONDS, PEAK_SECONDS, repeat } from "./crowd.ts";
import { countError, type Errors, sendCounting } from "./errors.ts";
import type { Result, Trial } from "./trial.ts";
import { scaled, type Work } from "./work.ts";

const [SUBSCRIBERS, PUBLISHERS, DEPTH] = [2000, 20, 200];
/** A single pipeline is so much work that more publishers would already overload the servers. */
const PEAK_PUBLISHERS = 2;
/** One of this many subscribers reads the sequence numbers. The others only count bytes. */
const CHECKER_EVERY = 500;
/** Messages are lost if nothing has arrived for this long. */
const QUIET_MS = 5000;
const POLL_MS = 10;
const CHANNEL = "news";
/** A payload begins with two 32-bit numbers: its publisher and its sequence number. */
const PAYLOAD = "m".repeat(40);
const MESSAGE_BYTES = pipelineOf([["message", CHANNEL, PAYLOAD]]).bytes.length;
/** The distance from the start of the payload to the end of its command or message. */
const TAIL_BYTES = PAYLOAD.length + "\r\n".length;

interface Subscriber {
  bytes: number;
  /** Messages that arrived twice or out of order. */
  repeated: number;
}

/** The rate is in messages that reached the average subscriber. The losses are those of the worst one. */
export async function measureFanOut(trial: Trial): Promise<Result> {
  const { servers, errors } = trial;
  const leader = await servers.leader();
  using listeners = await connectClients(servers, scaled(trial, SUBSCRIBERS), leader.port);
  for (const socket of listeners) await sendPipeline(socket, pipelineOf([["SUBSCRIBE", CHANNEL]]));
  const subscribers = listeners.map((socket, i) => listen(socket, i % CHECKER_EVERY === 0, errors));
  using sockets = await connectClients(servers, scaled(trial, PUBLISHERS), trial.port);
  const publishers = sockets.map(() => ({
    pipeline: pipelineOf(Array(DEPTH).fill(["PUBLISH", CHANNEL, PAYLOAD])),
    sent: 0,
  }));
  let acknowledged = 0;
  const work: Work = {
    commands: DEPTH,
    async send(socket, errors, client) {
      const publisher = publishers[client]!;
      const { bytes } = publisher.pipeline;
      const step = bytes.length / DEPTH;
      for (let at = step - TAIL_BYTES; at < bytes.length; at += step) {
        bytes.writeUInt32LE(client, at);
        bytes.writeUInt32LE(++publisher.sent, at + 4);
      }
      const succeeded = DEPTH - (await sendCounting(socket, publisher.pipeline, errors));
      acknowledged += succeeded;
      return succeeded;
    },
  };
  const received = (): number[] =>
    subscribers.map(({ bytes, repeated }) => Math.floor(bytes / MESSAGE_BYTES) - repeated);
  const publish = async (clients: LoadSocket[], seconds: number): Promise<number> => {
    const [startMs, before] = [performance.now(), sum(received())];
    await repeat(trial, clients, work, seconds);
    // A stall of the leader must not count as the quiet time.
    await callRedis(leader.port, ["PING"]).catch(() => undefined);
    let [total, lastMs] = [sum(received()), performance.now()];
    while (Math.min(...received()) < acknowledged && performance.now() - lastMs < QUIET_MS) {
      await Bun.sleep(POLL_MS);
      if (sum(received()) > total) [total, lastMs] = [sum(received()), performance.now()];
    }
    return (1000 * (total - before)) / subscribers.length / (lastMs - startMs);
  };
  const peak = (): Promise<number> => publish(sockets.slice(0, PEAK_PUBLISHERS), PEAK_SECONDS);
  const peakRate = Math.max(await peak(), await peak());
  const rate = await trial.observe(() => publish(sockets, LOAD_SECONDS));
  const surplus = Math.max(...received()) - sum(publishers.map(({ sent }) => sent));
  return {
    rate,
    peakRate,
    lost: Math.max(0, acknowledged - Math.min(...received())),
    repeated: Math.max(surplus, ...subscribers.map(({ repeated }) => repeated)),
  };
}

function listen(socket: LoadSocket, isChecker: boolean, errors: Errors): Subscriber {
  const subscriber: Subscriber = { bytes: 0, repeated: 0 };
  const newest = new Map<number, number>();
  let rest = Buffer.alloc(0);
  const read = (chunk: Buffer): boolean => {
    subscriber.bytes += chunk.length;
    if (!isChecker) return false;
    for (
      rest = Buffer.concat([rest, chunk]);
      rest.length >= MESSAGE_BYTES;
      rest = rest.subarray(MESSAGE_BYTES)
    ) {
      const publisher = rest.readUInt32LE(MESSAGE_BYTES - TAIL_BYTES);
      const sequence = rest.readUInt32LE(MESSAGE_BYTES - TAIL_BYTES + 4);
      if (sequence > (newest.get(publisher) ?? 0)) newest.set(publisher, sequence);
      else subscriber.repeated++;
    }
    return false;
  };
  socket.ask(new Uint8Array(0), read).catch(({ message }) => countError(errors, `subscriber: ${message}`));
  return subscriber;
}

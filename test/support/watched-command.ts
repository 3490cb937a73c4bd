/**
 * Runs a command on a node process while a second client measures what that costs the other clients. Linux
 * only.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { referenceMs } from "./cpu-time.ts";
import type { NodeProcess } from "./node-process.ts";
import { IS_NIGHTLY } from "./rounds.ts";
import { RespClient, type Word } from "./server/resp-client.ts";

export interface CommandCost {
  /**
   * The first line of the reply. `undefined`: the command was still running or waiting, and its client has
   * left.
   */
  readonly reply: string | undefined;
  /**
   * The maximum CPU time that the event loop of a node used between two replies to PING, converted
   * by `referenceMs`.
   */
  readonly stallMs: number;
  /** The maximum amount by which the resident memory of a node has grown meanwhile. */
  readonly growthBytes: number;
}

/**
 * An impatient client leaves after this many replies to PING. By then, a command that has not replied has
 * shown that it pauses.
 */
const PINGS_MAX = 150;
/** It also leaves when a command that pauses has used this much CPU time. */
const IMPATIENT_CPU_MS_MAX = IS_NIGHTLY ? Number.POSITIVE_INFINITY : 400;
/** A write is applied, and a long reply continues, after the first bytes of the reply. */
const PINGS_AFTER_REPLY = 3;
const SHORT_STALL_MS = 70;
/** The length of a word with its marker, and two line ends. */
const FRAMING_BYTES_MAX = 16;

/**
 * Sends `words` to the first of `nodes`, `times` times in a pipeline, and watches all nodes. The client reads
 * only the beginning of the reply.
 */
export async function costOf(
  nodes: readonly NodeProcess[],
  words: readonly Word[],
  patience: "untilReply" | "impatient",
  times = 1,
  database?: string,
): Promise<CommandCost> {
  const request = times === 1 ? encode(words) : Buffer.concat(Array(times).fill(encode(words)));
  const sender = await RespClient.connect(nodes[0]!.port);
  if (database !== undefined) await sender.call("SELECT", database);
  const client = sender.raw;
  // Resets the peak of resident memory.
  for (const { pid } of nodes) writeFileSync(`/proc/${pid}/clear_refs`, "5");
  const beforeBytes = nodes.map(peakBytesOf);
  let reply: string | undefined;
  void client
    .until(() => client.received.length > 0 || client.over)
    .then(() => {
      reply = client.received.toString("latin1", 0, 200).split("\r\n")[0];
      client.pause();
    });
  const longestStallMs = async (node: NodeProcess): Promise<number> => {
    const startMs = loopCpuMs(node);
    let beforeMs = startMs;
    using other = await RespClient.connect(node.port);
    let longestMs = 0;
    for (let left = PINGS_MAX; left > 0; ) {
      await other.call("PING");
      const afterMs = loopCpuMs(node);
      longestMs = Math.max(longestMs, afterMs - beforeMs);
      beforeMs = afterMs;
      if (reply !== undefined) left = Math.min(left - 1, PINGS_AFTER_REPLY);
      else if (patience === "impatient" && client.unsentBytes === 0)
        left = afterMs - startMs - longestMs > IMPATIENT_CPU_MS_MAX ? 0 : left - 1;
    }
    return longestMs;
  };
  const stalls = Promise.all(nodes.map(longestStallMs));
  client.write(request);
  const stallMs = Math.max(...(await stalls));
  const growthBytes = Math.max(...nodes.map((node, i) => peakBytesOf(node) - beforeBytes[i]!));
  client.close();
  // Most stalls are far below every limit, and not worth a calibration.
  return { reply, stallMs: stallMs < SHORT_STALL_MS ? stallMs : referenceMs(stallMs), growthBytes };
}

/** The CPU time of the main thread. It does not include the time that the thread waits for a core. */
export function loopCpuMs({ pid }: NodeProcess): number {
  return Number(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8").split(" ")[0]) / 1e6;
}

function peakBytesOf({ pid }: NodeProcess): number {
  return 1024 * Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]);
}

function encode(words: readonly Word[]): Buffer {
  const bytesMax = words.reduce((sum, { length }) => sum + length + FRAMING_BYTES_MAX, FRAMING_BYTES_MAX);
  const request = Buffer.allocUnsafe(bytesMax);
  let end = request.write(`*${words.length}\r\n`);
  for (const word of words) {
    end += request.write(`$${word.length}\r\n`, end, "latin1");
    if (typeof word === "string") request.write(word, end, "latin1");
    else request.set(word, end);
    end += word.length;
    end += request.write("\r\n", end, "latin1");
  }
  return request.subarray(0, end);
}

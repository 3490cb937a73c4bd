/** Finds nodes that have had more work than time for most of the last minute. */

import type { EventLoopLoad } from "../../protocol/client/status-messages.ts";
import type { NodeStatus } from "../../protocol/messages.ts";
import { duration, percent } from "./figures.ts";
import { type Finding, finding } from "./finding.ts";

/** The same threshold as in the alert FlotillaNodeSaturated. Waiting absorbs a shorter burst. */
const SATURATED_SHARE_MIN = 1 / 2;
const SLOW_COMMANDS = "Find expensive commands and scripts with: flotilla slowlog get.";

/** By kind of work. A newer node may report kinds that are not listed here. */
const REMEDIES: Readonly<Record<string, string>> = {
  requests: "Spread the clients over more nodes.",
  pipelines: "That is normal during a bulk load. Otherwise, spread the clients over more nodes.",
  handshakes: "Let the clients keep their TLS connections open, and reconnect with a random delay.",
  messages: "Publish fewer messages, or spread the subscribers over more nodes.",
  writes: `That is normal during a bulk load. ${SLOW_COMMANDS}`,
  reads: `Read large collections in parts. ${SLOW_COMMANDS}`,
  applying: "Write less, or edit smaller values.",
  replies: "Spread the clients and subscribers over more nodes.",
};

export const isSaturated = (load: EventLoopLoad): boolean => load.saturatedShare >= SATURATED_SHARE_MIN;

/**
 * The kinds of work with their shares of the last minute, largest first. Omits those that would show as 0%.
 */
export function workByShare({ work }: EventLoopLoad): readonly (readonly [kind: string, share: number])[] {
  return Object.entries(work)
    .filter(([, share]) => share >= 0.001)
    .sort(([, a], [, b]) => b - a);
}

export function waitText({ waitMs }: EventLoopLoad): string {
  return waitMs === null ? "none" : `p50 ${duration(waitMs.p50)}, p99 ${duration(waitMs.p99)}`;
}

export function* checkSaturation({ id, eventLoop }: NodeStatus): Iterable<Finding> {
  if (!isSaturated(eventLoop)) return;
  const [kind, share] = workByShare(eventLoop)[0] ?? ["other", 0];
  const waits = eventLoop.waitMs === null ? "" : `; waits: ${waitText(eventLoop)}`;
  yield finding(
    "warning",
    id,
    `saturated for ${percent(eventLoop.saturatedShare)} of the last minute; main work: ${kind} (${percent(share)} of the time)${waits}`,
    `${REMEDIES[kind] ?? "Reduce the load."} If the load must stay, give the node a faster CPU core of its own, or add nodes.`,
  );
}

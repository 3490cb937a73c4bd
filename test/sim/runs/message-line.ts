import { type GroupId, SYSTEM_GROUP } from "../../../protocol/ids.ts";
import type { Entry, GroupMessage } from "../../../protocol/peer/peer-messages.ts";
import { messageText } from "../../support/raft/message-text.ts";

/**
 * A message between replicas, as `--trace` shows it when it is sent. Groups have the names that the checks
 * give them.
 */
export function messageLine(group: GroupId, message: GroupMessage): string {
  const name = group === SYSTEM_GROUP ? "the system group" : `shard ${group - 1}`;
  return `${message.from} to ${message.to}, ${name}: ${contentOf(message)}`;
}

function contentOf(message: GroupMessage): string {
  if (message.kind === "snapshotPart") return `snapshot ${message.stream}, part ${message.part}`;
  if (message.kind === "snapshotWanted") return `wants a snapshot from ${message.index} on`;
  if (message.kind !== "snapshotAck") return messageText(message, positionsOf);
  return `snapshot ${message.stream} ${message.refused ? "refused" : `needs part ${message.next}`}`;
}

function positionsOf(entries: readonly Entry[]): string {
  const [first, last] = [entries[0]!, entries.at(-1)!];
  if (first === last) return `${first.index}/${first.term} ${first.kind}`;
  return `${first.index}/${first.term} to ${last.index}/${last.term}`;
}

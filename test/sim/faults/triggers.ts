/**
 * The messages and log lines that can trigger a fault. A change of their order changes the runs of all seeds.
 */
import type { GroupMessage } from "../../../protocol/peer/peer-messages.ts";

/** Messages after which a crash of the sender or the receiver matters. */
export const MESSAGE_TRIGGERS: Readonly<Record<string, (message: GroupMessage) => boolean>> = {
  "asks for votes": (message) => message.kind === "vote" && !message.preVote,
  "grants a vote": (message) => message.kind === "voteReply" && message.granted && !message.preVote,
  "becomes the leader": (message) => message.kind === "append" && message.entries[0]?.kind === "noop",
  "changes the members": (message) =>
    message.kind === "append" && message.entries.some(({ kind }) => kind === "config"),
  "sends entries": (message) => message.kind === "append" && message.entries.length > 0,
  "acknowledges entries": (message) => message.kind === "appendReply" && message.accepted,
  "rejects entries": (message) => message.kind === "appendReply" && !message.accepted,
  "confirms its leadership for a read": (message) => message.kind === "heartbeat" && message.readRound > 0,
  "transfers its leadership": (message) => message.kind === "timeoutNow",
  "sends a snapshot": (message) => message.kind === "snapshotPart",
  "acknowledges a snapshot": (message) => message.kind === "snapshotAck",
};

/** Lines that nodes log, and that the simulator waits for. */
export const NODE_LOGS = {
  sendsSnapshot: "sends a snapshot",
  installsSnapshot: "installs a snapshot",
  installedSnapshot: "installed a snapshot",
  splits: "splits a group",
  deletesReplica: "destroys a replica that others have taken over",
} as const;

/** By disk activity: the end of the event with which it starts. */
export const DISK_TRIGGERS: Readonly<Record<string, string>> = {
  "deletes a replica": NODE_LOGS.deletesReplica,
  "installs a snapshot": NODE_LOGS.installsSnapshot,
  "compacts its log": "deletes a segment of its log",
};

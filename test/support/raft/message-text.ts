import type { Entry, RaftMessage } from "../../../protocol/peer/peer-messages.ts";

/** A Raft message in words, for transcripts and traces. A position in a log is `index/term`. */
export function messageText(message: RaftMessage, listed: (entries: readonly Entry[]) => string): string {
  switch (message.kind) {
    case "vote": {
      const request = message.preVote ? "pre-vote" : "vote";
      const transfer = message.transfer ? ", leadership transfer" : "";
      return `${request} request: log ends at ${message.lastIndex}/${message.lastTerm}, term ${message.term}${transfer}`;
    }
    case "voteReply":
      return `${message.preVote ? "pre-vote" : "vote"} ${message.granted ? "granted" : "refused"}, term ${message.term}`;
    case "append": {
      const entries = message.entries.length === 0 ? "no entries" : listed(message.entries);
      return `append after ${message.prevIndex}/${message.prevTerm}: ${entries}; commit ${message.commit}, term ${message.term}`;
    }
    case "appendReply":
      return message.accepted
        ? `append accepted: matches up to ${message.index}, term ${message.term}`
        : `append rejected: no match at ${message.index}, hint ${message.hintIndex}/${message.hintTerm}, term ${message.term}`;
    case "heartbeat":
      return `heartbeat: commit ${message.commit}, read round ${message.readRound}, term ${message.term}${message.quiesce ? ", quiesce" : ""}`;
    case "heartbeatReply":
      return `heartbeat reply: read round ${message.readRound}, term ${message.term}`;
    case "timeoutNow":
      return `timeoutNow, term ${message.term}`;
  }
}

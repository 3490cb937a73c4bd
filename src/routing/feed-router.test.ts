import { expect, test } from "bun:test";
import type { ChangePage, Changes } from "../../protocol/client/feed-messages.ts";
import { errorResponse } from "../../protocol/errors.ts";
import { nodeId } from "../../protocol/ids.ts";
import type { ClientResponse } from "../../protocol/messages.ts";
import { shardRange } from "../../protocol/shard-range.ts";
import type { Replica } from "../replica/replica.ts";
import { FeedRouter } from "./feed-router.ts";

const from = { shards: shardRange(0, 4), index: 5, offset: 0 };
const REQUEST: Changes = {
  kind: "changes",
  history: "",
  from,
  filters: undefined,
  waitMs: 0,
  isFallback: false,
};
const PAGE: ChangePage = {
  kind: "changes",
  history: "",
  next: { ...from, index: 6 },
  completeMs: 0,
  isCut: false,
  cursor: undefined,
  body: new Uint8Array(0),
};
const COMPACTED = errorResponse("COMPACTED", "the token is too old");
const SILENT = errorResponse("UNAVAILABLE", "the connection broke");

/**
 * The response of the leader n1, which has compacted the position, if the voters n2 and n3 and the learner n4
 * respond with `others`.
 */
function responseWith(...others: readonly ClientResponse[]): string | undefined {
  const nodes = ["n1", "n2", "n3", "n4"].map(nodeId);
  const members = { voters: nodes.slice(0, 3), outgoing: [], learners: nodes.slice(3) };
  const unused = (): never => {
    throw new Error("the leader passes no request on");
  };
  const router = new FeedRouter({
    self: nodes[0]!,
    host: { group: () => ({ isLeader: true, members }) as unknown as Replica },
    feed: { read: (_replica, _request, sink, id) => sink.reply(id, COMPACTED) },
    mode: { nodeFor: unused, relayFor: unused, refused: unused, redirect: unused },
    network: { forward: (node, _request, sink, id) => sink.reply(id, others[nodes.indexOf(node) - 1]!) },
  });
  let result: string | undefined;
  const reply = (_id: number, response: ClientResponse): void => {
    result = response.kind === "error" ? response.error : response.kind;
  };
  router.execute(REQUEST, { reply }, 1, "forward");
  return result;
}

test("a leader without the entries gets them from any other replica", () => {
  expect(responseWith(SILENT, PAGE, COMPACTED)).toBe("changes");
  expect(responseWith(COMPACTED, COMPACTED, PAGE)).toBe("changes");
});

test("a token is too old only if a majority of the voters says so", () => {
  expect(responseWith(SILENT, COMPACTED, SILENT)).toBe("COMPACTED");
  expect(responseWith(SILENT, SILENT, COMPACTED)).toBe("UNAVAILABLE");
});

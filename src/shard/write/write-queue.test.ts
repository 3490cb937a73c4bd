import { expect, test } from "bun:test";
import { logIndex, shardId } from "../../../protocol/ids.ts";
import { NO_SESSION } from "../../../protocol/messages.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { TRUE } from "../../data/responses.ts";
import { utf8 } from "../../lib/bytes.ts";
import { EntryBuffers } from "../log/entry-buffers.ts";
import type { GroupWrite } from "./group-write.ts";
import { WriteQueue } from "./write-queue.ts";

const SHARD = shardId(0);

// A write may wake a blocked client of the same node, whose next command needs a session.
test("each write is executed once if a session is requested during the execution of another", () => {
  const executed: string[] = [];
  const add = (request: GroupWrite) => queue.add(SHARD, request, { reply: () => {} }, 0, 0);
  const executor = {
    reset: () => {},
    beginEntry: () => true,
    endEntry: () => {},
    execute: (_home: number, request: GroupWrite) => {
      if (executed.push(request.kind) === 1) add({ kind: "openSession", shard: SHARD });
      return TRUE;
    },
  };
  const deps = {
    clock: new VirtualClock(),
    buffers: new EntryBuffers(4096),
    limits: { entryBytesMax: 1024 },
    executor,
  };
  const core = { acceptsProposals: true, role: "leader", term: 1, lastIndex: 0, propose: () => logIndex(1) };
  const state = { index: logIndex(0), logTimeMs: 0, mayExpire: false };
  const queue: WriteQueue = new WriteQueue(deps as never, core as never, state, () => {});
  add({ kind: "delete", stamp: NO_SESSION, key: utf8("a") });
  add({ kind: "increment", stamp: NO_SESSION, key: utf8("b"), delta: 1n });
  queue.propose();
  expect(executed).toEqual(["delete", "openSession", "increment"]);
});

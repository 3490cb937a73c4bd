import { expect, test } from "bun:test";
import { WAITAOF } from "../harness/peers.ts";
import { LoadSocket } from "./load-socket.ts";
import { pipelineOf, sendPipeline } from "./redis-load.ts";
import { ReplyCounter } from "./reply-counter.ts";

test("the end of the replies is found wherever they are cut", () => {
  const bytes = Buffer.from("+OK\r\n*2\r\n*0\r\n:-1\r\n$0\r\n\r\n$12\r\n\r\n-no\r\n*9\r\nx\r\n");
  for (let cut = 1; cut < bytes.length; cut++) {
    const replies = new ReplyCounter(4);
    expect([bytes.subarray(0, cut), bytes.subarray(cut)].map(replies.read)).toEqual([false, true]);
    expect(replies.problem).toBeUndefined();
  }
});

test.each([
  ["+OK\r\n*2\r\n:1\r\n:2\r\n", "succeeded"],
  [":1\r\n*2\r\n:1\r\n:0\r\n", "WAITAOF returned before"],
  [":1\r\n*2\r\n:0\r\n:1\r\n", "WAITAOF returned before"],
  ["-NOPERM no\r\n*2\r\n:1\r\n:1\r\n", "NOPERM no"],
  ["$-1\r\n*2\r\n:1\r\n:1\r\n", "found no value"],
])("the outcome of a write with the replies %j is: %s", async (replies, outcome) => {
  using server = Bun.listen({
    hostname: "127.0.0.1",
    port: 0,
    socket: { data: (peer) => void peer.write(replies) },
  });
  using socket = await LoadSocket.connect(server.port);
  const sent = sendPipeline(socket, pipelineOf([["SET", "k", "v"]], WAITAOF));
  expect(await sent.then(() => "succeeded", String)).toContain(outcome);
});

import { expect, test } from "bun:test";
import { RespClient } from "../../../../test/support/server/resp-client.ts";
import { serverPerTest } from "../../../../test/support/server/test-server.ts";
import { Dispatcher } from "./dispatcher.ts";
import type { PendingCommand } from "./pending-command.ts";

const start = serverPerTest();

test("an idle connection keeps no message that it has published", async () => {
  const node = await start();
  using stack = new DisposableStack();
  const references: WeakRef<PendingCommand>[] = [];
  // A spy would keep the arguments of its calls.
  const { publish } = Dispatcher.prototype;
  stack.defer(() => {
    Dispatcher.prototype.publish = publish;
  });
  Dispatcher.prototype.publish = function (pending: PendingCommand): void {
    references.push(new WeakRef(pending));
    publish.call(this, pending);
  };
  for (let i = 0; i < 30; i++) {
    const client = stack.use(await RespClient.connect(node.port));
    expect(await client.call("PUBLISH", "channel", "message")).toBe(":0");
  }
  await new Promise(setImmediate);
  Bun.gc(true);
  expect(references.length).toBe(30);
  // The collector scans the stack conservatively, so it may keep a few.
  expect(references.filter((reference) => reference.deref() !== undefined).length).toBeLessThan(10);
});

import { expect, test } from "bun:test";
import { FakeCluster } from "../../../test/support/client/fake-cluster.ts";
import { FakeWorld } from "../../../test/support/client/fake-world.ts";
import { Client } from "../../client/cluster-client.ts";
import { MODE_HINT } from "../redis/redis-mode.ts";
import { Repl } from "../repl.ts";

/**
 * A prompt on a cluster with the keys a, b, user:1 and user:2. `answer`: to every question; `undefined`:
 * there is no terminal.
 */
async function session(answer?: string) {
  const world = new FakeWorld();
  const cluster = new FakeCluster(world, 3, 4);
  const said: string[] = [];
  const print = (text: string): void => void said.push(text);
  const repl = new Repl({
    address: "127.0.0.1:7001",
    look: { tables: false, colors: false },
    connect: () => Client.open({ addresses: cluster.addresses }, world),
    nowMs: () => world.clock.nowMs(),
    print,
    printError: print,
    ask:
      answer === undefined
        ? undefined
        : (question) => {
            said.push(question);
            return Promise.resolve(answer);
          },
  });
  const say = async (line: string): Promise<string[]> => {
    await world.until(repl.run(line));
    return said.splice(0);
  };
  await say("mput a 1 b 2 user:1 3 user:2 4");
  return say;
}

const ALL = ['"a"', '"b"', '"user:1"', '"user:2"'];

test("one key is deleted at once", async () => {
  const say = await session("n");
  expect(await say("delete a")).toEqual(["deleted"]);
  expect(await say("delete a")).toEqual(["(no such key)"]);
});

test("several keys are deleted after a question, or with --yes", async () => {
  const careful = await session("n");
  expect(await careful("delete a b c")).toEqual(["Delete 3 keys? (y/N) ", "nothing was changed"]);
  expect(await careful("scan --keys-only")).toEqual([ALL.join("\n")]);
  expect(await careful("delete a b c --yes")).toEqual(["deleted 2 of 3 keys"]);
  const sure = await session("y");
  expect(await sure("del a b")).toEqual([MODE_HINT, "Delete 2 keys? (y/N) ", "deleted 2 of 2 keys"]);
  const script = await session();
  expect(await script("delete a b")).toEqual([
    "to delete 2 keys without a terminal, add --yes",
    "nothing was changed",
  ]);
});

test("keys with a prefix are counted before the question, and scripts need --yes", async () => {
  const careful = await session("");
  const question = 'Delete 2 keys with the prefix "user:"? (y/N) ';
  expect(await careful("delete --prefix user:")).toEqual([question, "nothing was changed"]);
  expect(await careful("scan --keys-only")).toEqual([ALL.join("\n")]);
  const sure = await session("yes");
  expect(await sure("delete --prefix user:")).toEqual([question, "deleted 2 keys"]);
  expect(await sure("delete --prefix user:")).toEqual([
    'found 0 keys with the prefix "user:"; nothing was deleted',
  ]);
  expect(await sure("scan --keys-only")).toEqual(['"a"\n"b"']);
  const script = await session();
  expect(await script("delete --prefix user:")).toEqual([
    'to delete 2 keys with the prefix "user:" without a terminal, add --yes',
    "nothing was changed",
  ]);
  expect(await script("delete --prefix user: --yes")).toEqual(["deleted 2 keys"]);
});

test("keys and a prefix exclude each other, and one is needed", async () => {
  const say = await session();
  expect(await say("delete a --prefix b")).toEqual(["error: delete takes keys or --prefix, not both."]);
  expect(await say("delete")).toEqual(["error: delete needs a key, or --prefix: see help delete."]);
});

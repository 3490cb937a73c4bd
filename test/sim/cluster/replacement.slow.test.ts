/** An operator replaces a node, or adds one, and the cluster keeps its groups. */
import { expect, test } from "bun:test";
import { nodeId } from "../../../protocol/ids.ts";
import { SETTLE_MS } from "../../../src/cluster/placement/split-driver.ts";
import { keyOfEachShard } from "../../support/keys.ts";
import { testSeed } from "../../support/seed.ts";
import { fiveMachines, LOST_AFTER_MS, SHARDS } from "./five-machines.ts";

const SEED = testSeed("replacement");
const KEYS = keyOfEachShard(SHARDS, "key");

async function start(founders: number, groups: number | "auto" = "auto") {
  const cluster = await fiveMachines(SEED, founders, groups);
  const { client, groupsNow, machines, pass, settle, until } = cluster;
  const machine = (name: string) => machines.find((one) => one.name === name)!;
  const voters = () => groupsNow().map(({ current }) => [...current.voters].sort().join());
  return {
    ...cluster,
    machine,
    voters,
    join: async (name: string, replaces: string) => {
      machine(name).replaces = nodeId(replaces);
      machine(name).install();
      await pass(1000);
    },
    /** The groups get these voters, and still have them when a split would have happened. */
    reaches: async (expected: string[]) => {
      await until(() => Bun.deepEquals(voters(), expected));
      await pass(3 * SETTLE_MS);
      expect(voters()).toEqual(expected);
    },
    pending: async () =>
      (await settle(client.status())).nodes.flatMap(({ id, replaces }) =>
        replaces ? `${id} for ${replaces}` : [],
      ),
  };
}

test("a running node is replaced under load: one group stays, and each step tolerates a failure", async () => {
  const { client, join, leaderless, machine, machines, pass, pending, reaches, settle, sleep } =
    await start(3);
  const stores = [client, await leaderless()];
  let isDone = false;
  const tolerated = new Set<number | undefined>();
  const load = (async () => {
    for (let round = 0; !isDone; round++) {
      for (const store of stores) {
        expect(await store.getText("k")).toBe(round === 0 ? undefined : String(round - 1));
        await store.put("k", String(round));
      }
      tolerated.add((await client.status()).redundancy?.toleratedFailures);
      await sleep(20);
    }
  })();
  await join("n4", "n3");
  await reaches(["n1,n2,n4"]);
  expect(await pending()).toEqual(["n4 for n3"]);
  expect([...tolerated]).toEqual([1]);

  for (const name of ["n4", "n3"]) {
    machine(name).end("powerLost");
    await pass(2000);
    machine(name).boot();
    await reaches(["n1,n2,n4"]);
  }
  isDone = true;
  await settle(load);
  await settle(client.replaceNode("n3", "n4"));
  await reaches(["n1,n2,n4"]);
  expect(await pending()).toEqual([]);
  expect(machines.flatMap(({ failures }) => failures)).toEqual([]);
});

test.each([
  [1, "n2"],
  [2, "n1,n3"],
])("in a cluster of %d, the old node may stop before the replacement is complete", async (size, voters) => {
  const { client, join, machine, reaches, settle } = await start(size);
  const [old, successor] = [`n${size}`, `n${size + 1}`];
  await settle(client.put("before", "v"));
  await join(successor, old);
  await reaches([voters]);
  machine(old).end("killed");
  await settle(client.put("after", "v"));
  await settle(client.replaceNode(old, successor));
  await reaches([voters]);
  expect(await settle(client.getText("before"))).toBe("v");
});

test("a dead node is replaced, and splits nothing when it returns", async () => {
  const { client, join, machine, reaches, settle } = await start(3);
  machine("n3").end("killed");
  await join("n4", "n3");
  await reaches(["n1,n2,n4"]);
  expect((await settle(client.status())).redundancy).toMatchObject({ missing: 0, toleratedFailures: 1 });
  machine("n3").boot();
  await reaches(["n1,n2,n4"]);
});

test.each(["replace", "remove"])(
  "of several groups, only the replicas of the old node move, and %s completes the change",
  async (command) => {
    const { client, groupsNow, join, pass, reaches, settle, voters } = await start(4, 4);
    for (const key of KEYS) await settle(client.put(key, "v"));
    await pass(3000);
    const expected = voters().map((set) => set.replace("n3", "n5").split(",").sort().join());
    await join("n5", "n3");
    await reaches(expected);
    const versions = groupsNow().map(({ current }) => current.index);
    await settle(command === "replace" ? client.replaceNode("n3", "n5") : client.removeNode("n3"));
    await reaches(expected);
    expect(groupsNow().map(({ current }) => current.index)).toEqual(versions);
    for (const key of KEYS) expect(await settle(client.getText(key))).toBe("v");
  },
);

test("the old node gets its replicas back when the new one is lost or removed, and can then be replaced again", async () => {
  const { client, join, machine, pass, pending, reaches, settle } = await start(3);
  await join("n4", "n3");
  await reaches(["n1,n2,n4"]);
  machine("n4").end("killed");
  await pass(LOST_AFTER_MS);
  await reaches(["n1,n2,n3"]);
  machine("n4").boot();
  await reaches(["n1,n2,n4"]);
  await settle(client.removeNode("n4"));
  await reaches(["n1,n2,n3"]);
  await join("n5", "n3");
  await reaches(["n1,n2,n5"]);
  expect(await pending()).toEqual(["n5 for n3"]);
});

test("replace corrects a node that has joined in place of the wrong member", async () => {
  const { client, join, machine, pending, reaches, settle } = await start(3);
  machine("n3").end("killed");
  await join("n4", "n2");
  await reaches(["n1,n3,n4"]);
  await settle(client.replaceNode("n3", "n4"));
  await reaches(["n1,n2,n4"]);
  expect(await pending()).toEqual([]);
});

test("while auto-split is off, new nodes split nothing, also after a restart and after a requested split", async () => {
  const { client, groupsNow, machine, machines, pass, reaches, settle, until } = await start(3);
  await settle(client.setAutoSplit(false));
  for (const one of machines.slice(0, 3)) one.end("powerLost");
  for (const one of machines.slice(0, 3)) one.boot();
  machine("n4").install();
  await reaches(["n1,n2,n3"]);
  await settle(client.splitGroup(2));
  await pass(3 * SETTLE_MS);
  const { splitting } = await settle(client.status());
  expect(splitting).toMatchObject({ groups: 2, autoSplit: false, reason: "turnedOff" });
  await settle(client.setAutoSplit(true));
  await until(() => groupsNow().length === SHARDS);
});

test("the old node holds replicas again if another one is lost before the replacement is complete", async () => {
  const { join, machine, pass, reaches } = await start(3);
  await join("n4", "n3");
  await reaches(["n1,n2,n4"]);
  machine("n1").end("powerLost");
  await pass(LOST_AFTER_MS);
  await reaches(["n2,n3,n4"]);
});

test("one pending successor cannot replace another, because the remaining nodes would split", async () => {
  const { client, join, reaches, settle } = await start(3);
  await join("n4", "n3");
  await join("n5", "n2");
  await reaches(["n1,n4,n5"]);
  const refusal = await settle(
    client.replaceNode("n4", "n5").then(
      () => "done",
      (error) => error.message,
    ),
  );
  expect(refusal).toContain("n5 has joined to replace n2");
});

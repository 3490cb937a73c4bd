/** The keyspace option `redeliver`: how it is set, shown, saved and restored. */

import { afterEach, expect, test } from "bun:test";
import { type Client, connect } from "../../src/client/client.ts";
import { TestStore } from "../support/backups.ts";
import { cli } from "../support/cli.ts";
import { eventually } from "../support/eventually.ts";
import { codeOf } from "../support/outcome.ts";
import { type MemoryNode, type MemoryNodeOptions, startMemoryNodes } from "../support/server/memory-node.ts";

const NOTHING_TO_REDELIVER = "a leaderless keyspace has no lists or sorted sets";

interface Cluster {
  readonly nodes: readonly MemoryNode[];
  readonly addresses: readonly string[];
  readonly admin: Client;
  flotilla(line: string): ReturnType<typeof cli>;
  /** The names of the keyspaces with the option, according to `keyspace list --json`. */
  redelivering(): Promise<string[]>;
}

const clusters: Cluster[] = [];
afterEach(async () => {
  for (const { admin, nodes } of clusters.splice(0)) {
    admin.close();
    await Promise.all(nodes.map(({ node }) => node.stop()));
  }
});

async function start(count = 1, options: MemoryNodeOptions = {}): Promise<Cluster> {
  const nodes = await startMemoryNodes(count, { shards: 2, groups: 1, ...options });
  const addresses = nodes.map(({ port }) => `127.0.0.1:${port}`);
  const flotilla = (line: string) => cli(addresses, ...line.split(" "));
  const redelivering = async (): Promise<string[]> => {
    const { keyspaces } = JSON.parse((await flotilla("keyspace list --json")).output);
    return (keyspaces as { name: string; redeliver?: boolean }[]).flatMap((it) =>
      it.redeliver ? it.name : [],
    );
  };
  clusters.push({ nodes, addresses, admin: await connect({ addresses }), flotilla, redelivering });
  return clusters.at(-1)!;
}

test("every node learns of each change", async () => {
  const { admin, nodes } = await start(3);
  const { id } = await admin.createKeyspace("jobs");
  const other = await admin.createKeyspace("other", { redeliver: false });
  const allKnow = (...expected: boolean[]) =>
    eventually(`all nodes know ${expected}`, () =>
      nodes.every(({ node }) =>
        [undefined, id, other.id].every((it, i) => node.components!.keyspaces.redelivers(it) === expected[i]),
      ),
    );
  await allKnow(true, true, false);
  await admin.setRedelivery("jobs", false);
  await allKnow(true, false, false);
  await admin.setRedelivery("default", false);
  await admin.setRedelivery("other", true);
  await allKnow(false, false, true);
});

test.each([
  ["0", "default (raft"],
  ["7", "7 (raft, colocated"],
])("keyspace change %s keeps the options that are left out", async (name, subject) => {
  const { flotilla } = await start();
  const limit = ", limit 1.0 MiB, refuse";
  for (const [line, expected] of [
    [`change ${name} --no-redeliver`, `changed ${subject}, no-redeliver`],
    [`change ${name} --max-size 1mb`, `changed ${subject}, no-redeliver${limit}`],
    [`change ${name} --max-size 1mb --redeliver`, `changed ${subject}${limit}`],
    [`show ${name}`, `${subject}${limit}`],
    [`change ${name} --no-redeliver`, `changed ${subject}, no-redeliver${limit}`],
    [`change ${name} --redeliver`, `changed ${subject}${limit}`],
    [`show ${name}`, `${subject}${limit}`],
  ])
    expect((await flotilla(`keyspace ${line}`)).output).toBe(`${expected})\n`);
});

test("create sets the option, and lists show it, also without the permission info", async () => {
  const { admin, flotilla, redelivering } = await start();
  for (const [line, expected] of [
    ["5 --no-redeliver", "5 (raft, colocated, no-redeliver)"],
    ["jobs --redeliver", "jobs (raft)"],
    ["plain", "plain (raft)"],
  ])
    expect((await flotilla(`keyspace create ${line}`)).output).toBe(`created ${expected}\n`);
  await admin.setRedelivery("0", false);
  const lines = (await flotilla("keyspace list")).output.trimEnd().split("\n");
  expect(lines.map((line) => line.split(" ").slice(9))).toEqual([["no-redeliver"], ["no-redeliver"], [], []]);
  expect(await redelivering()).toEqual(["jobs", "plain"]);
  await admin.setUser("default", ["-info"]);
  expect((await flotilla("keyspace list")).output).toStartWith("default 0 raft - - - - - - no-redeliver\n");
  expect(await redelivering()).toEqual(["jobs", "plain"]);
});

test("only a user who manages a keyspace can set the option", async () => {
  const { admin, addresses, redelivering } = await start();
  await admin.setUser("worker", ["on", ">secret", "+select", "~*"]);
  await admin.setUser("manager", ["on", ">secret", "+manage|keyspaces", "resetkeyspaces", "keyspace=1"]);
  const codes = [];
  for (const user of ["worker", "manager"]) {
    const client = await connect({ addresses, user, password: "secret" });
    codes.push(await codeOf(client.createKeyspace("2", { colocated: true, redeliver: false })));
    codes.push(
      await codeOf(client.setRedelivery("0", false)),
      await codeOf(client.setRedelivery("1", false)),
    );
    client.close();
  }
  expect(codes.slice(0, -1)).toEqual(Array(5).fill("DENIED notDone"));
  expect(await redelivering()).toEqual(["default"]);
  expect(await admin.listKeyspaces()).toMatchObject([{ name: "1", redeliver: false }]);
});

test("wrong uses are refused with their cause, and change nothing", async () => {
  const { admin, flotilla, redelivering } = await start();
  await admin.createKeyspace("carts", { mode: "quorum" });
  for (const [line, cause] of [
    ["change carts --redeliver", NOTHING_TO_REDELIVER],
    ["change carts --read one --redeliver", NOTHING_TO_REDELIVER],
    ["create other --mode quorum --redeliver", NOTHING_TO_REDELIVER],
    ["change 1 --redeliver --no-redeliver", "either --redeliver or --no-redeliver"],
    ["change 1 --no-redeliver --redeliver", "either --redeliver or --no-redeliver"],
    ["change typo --redeliver", "no keyspace"],
    ["list --no-redeliver", "keyspace list takes no --no-redeliver"],
  ])
    expect((await flotilla(`keyspace ${line}`)).errors).toContain(cause!);
  const creation = admin.createKeyspace("other", { mode: "quorum", redeliver: true });
  expect(await codeOf(creation)).toBe("BAD_REQUEST notDone");
  expect([await redelivering(), (await admin.listKeyspaces()).length]).toEqual([["default"], 1]);
});

test("a restore keeps the option", async () => {
  using store = new TestStore();
  const [source, copy] = [await start(), await start()];
  await source.admin.setRedelivery("0", false);
  await source.admin.setRedelivery("1", false);
  await source.admin.createKeyspace("jobs");
  await (await source.admin.keyspace("1")).put("key", "value");
  expect((await source.flotilla(`backup ${store.location}`)).code).toBe(0);
  expect((await copy.flotilla(`restore ${store.location}`)).code).toBe(0);
  expect(await copy.redelivering()).toEqual(["jobs"]);
  expect(await (await copy.admin.keyspace("1")).getText("key")).toBe("value");
  await source.admin.dropKeyspace("1");
  expect((await source.flotilla(`--keyspace 1 restore ${store.location} --prefix k --yes`)).code).toBe(0);
  expect(await source.redelivering()).toEqual(["jobs"]);
});

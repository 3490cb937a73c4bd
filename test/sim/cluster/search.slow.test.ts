/** Search indexes on a simulated cluster: `docs/internals/decisions/search.md`. */
import { expect, test } from "bun:test";
import { testSeed } from "../../support/seed.ts";
import { DEFAULT_OPTIONS, flagsOf, type SimulationOptions } from "../runs/options.ts";
import { simulate } from "../simulation.ts";
import { DamagedCluster } from "./damaged-cluster.ts";

const SEED = testSeed("search");
const DOCUMENTS = Array.from({ length: 300 }, (_, at) => `doc:${at}`);
const CREATE = "FT.CREATE docs PREFIX 1 doc: SCHEMA n NUMERIC text TEXT";
const FILL = DOCUMENTS.map((key, at) => `HSET ${key} n ${at} text ${"word".repeat(50)}`).join("; ");
const SEARCH = "FT.SEARCH docs * NOCONTENT SORTBY n LIMIT 0 1000";

// Four consecutive seeds have all sizes of the memory for indexes.
test.each([
  ["transactions", 0],
  ["snapshots", 1],
  ["splits", 2],
  ["transactions", 3],
] as const)("searches agree with the model in the scenario %s (%d)", async (scenario, offset) => {
  const { searches, aggregations } = await countsOf(scenario, SEED + offset);
  expect(Math.min(searches!, aggregations!)).toBeGreaterThan(0);
});

async function countsOf(scenario: SimulationOptions["scenario"], seed: number) {
  const options: SimulationOptions = {
    ...DEFAULT_OPTIONS,
    seed,
    scenario,
    nodes: 3,
    operationsMax: 0,
    isLeaderless: false,
    hasSearch: true,
  };
  const { problem, counts } = await simulate(options);
  expect(problem, `bun run sim ${flagsOf(options)} --trace`).toBeUndefined();
  return counts!;
}

test("a node that is rebuilt gets its indexes back, and no search fails meanwhile", async () => {
  const cluster = await DamagedCluster.start(SEED, { groups: 2 });
  const { leader } = cluster;
  const send = await cluster.connect(cluster.followers[0]!);
  await cluster.run(send(`${CREATE}; ${FILL}`));
  await cluster.flush();
  const found = [String(DOCUMENTS.length), ...DOCUMENTS];
  // RETURN makes the leader read the documents, and so meet the damage.
  const read = [found[0], ...DOCUMENTS.flatMap((key, at) => [key, ["n", `${at}`]])];
  cluster.repeat(async () =>
    expect(await send("FT.SEARCH docs * SORTBY n LIMIT 0 1000 RETURN 1 n")).toEqual([read]),
  );
  cluster.damage(leader);
  await cluster.untilRepaired([leader]);
  await cluster.until("the node leads again", () => cluster.leader === leader);
  expect(await cluster.run((await cluster.connect(leader))(SEARCH))).toEqual([found]);
  await cluster.expectEqualEnd();
});

test("a node that cannot build an index because of damage still reports its status", async () => {
  const cluster = await DamagedCluster.start(SEED, { nodes: 1 });
  const node = cluster.leader;
  const send = await cluster.connect(node);
  await cluster.run(send(FILL));
  await cluster.flush();
  for (const { kind, path } of node.components!.engine.files())
    if (kind === "table") node.harm(path, "cannot read", cluster.random);
  await cluster.run(send(CREATE));
  expect(await cluster.run(send(SEARCH)).catch(String)).toContain("damaged on the node's disk");
  expect(node.status()).toMatchObject({ search: { indexes: 1, building: 0 }, damage: {} });
});

test("evicted documents leave the index", async () => {
  const cluster = await DamagedCluster.start(SEED, { groups: 2 });
  const send = await cluster.connect(cluster.leader);
  await cluster.run(send(`FLUSHALL; ${CREATE}; ${FILL}`));
  const limit = { id: undefined, bytes: 32 * 1024, whenFull: "evict" } as const;
  expect(await cluster.change({ kind: "limitKeyspace", ...limit, forwarded: false })).toBeUndefined();
  await cluster.run(send(FILL));
  await cluster.pass(3000);
  const [keys, [total, ...hits]] = (await cluster.run(send(`KEYS doc:*; ${SEARCH}`))) as [string[], string[]];
  expect(keys.length).toBeWithin(1, DOCUMENTS.length);
  expect([Number(total), hits.sort()]).toEqual([keys.length, keys.sort()]);
});

test("all nodes restart, and each group gets a leader although all build their indexes", async () => {
  const cluster = await DamagedCluster.start(SEED, { groups: 2 });
  await cluster.run((await cluster.connect(cluster.leader))(`${CREATE}; ${FILL}`));
  for (const machine of cluster.machines) machine.end("killed");
  for (const machine of cluster.machines) machine.boot();
  await cluster.until("a node leads", () => cluster.leader !== undefined);
  const [[total]] = (await cluster.run((await cluster.connect(cluster.leader))(SEARCH))) as [string[]];
  expect(total).toBe(String(DOCUMENTS.length));
});

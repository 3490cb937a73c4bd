/** The label `leader-priority` on whole nodes. */
import { expect, test } from "bun:test";
import { DEFAULT_TIMING_OPTIONS } from "../../../src/settings/timings.ts";
import { testSeed } from "../../support/seed.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { fiveMachines } from "./five-machines.ts";

const seed = testSeed("leader priority");
const GROUPS = 4;

/** A cluster without priorities. */
async function started(nodes: number) {
  const cluster = await fiveMachines(seed, nodes, GROUPS);
  const { machines, pass, until } = cluster;
  const ledBy = ({ components }: SimulatedMachine) =>
    components?.host.replicas.filter(({ isLeader }) => isLeader) ?? [];
  const terms = () => machines.map((machine) => ledBy(machine).map(({ group, term }) => [group, term]));
  return {
    ...cluster,
    ledBy,
    restart: async (machine: SimulatedMachine, priority: number | string) => {
      machine.stop();
      await until(() => !machine.isRunning);
      machine.labels = { "leader-priority": String(priority) };
      machine.boot();
      await pass(4000);
    },
    /** Includes the system group. */
    untilAllAreLedBy: (...leaders: SimulatedMachine[]) =>
      until(() => leaders.flatMap(ledBy).length === GROUPS + 1),
    expectNoElection: async () => {
      const before = terms();
      await pass(8000);
      expect(terms()).toEqual(before);
      expect(machines.flatMap(({ failures }) => failures)).toEqual([]);
    },
  };
}

test("a node gets a vote in every group and leads it, and shares with a second node of its priority", async () => {
  const { machines, restart, ledBy, until, pass, untilAllAreLedBy, expectNoElection } = await started(4);
  const [n3, n4] = [machines[2]!, machines[3]!];
  expect(n4.components!.host.systemReplica.members.voters).not.toContain(n4.status()!.id);
  await restart(n4, 1);
  await untilAllAreLedBy(n4);
  await restart(n3, 1);
  await until(() => ledBy(n3).length >= GROUPS / 2 && ledBy(n4).length >= GROUPS / 2);
  await pass(4000);
  await untilAllAreLedBy(n3, n4);
  await expectNoElection();
  await restart(n3, 0);
  await restart(n4, "invalid");
  await until(() => machines.slice(0, 4).every((machine) => ledBy(machine).length > 0));
});

test.each(["killed", "powerLost"] as const)("the next priority wins the elections: %s", async (how) => {
  const { machines, restart, ledBy, pass, untilAllAreLedBy, expectNoElection } = await started(3);
  const [n1, n2, n3] = [machines[0]!, machines[1]!, machines[2]!];
  await restart(n3, 2);
  await restart(n2, 1);
  await untilAllAreLedBy(n3);
  await pass(1000);
  const terms = ledBy(n3).map(({ term }) => term + 1);
  n3.end(how);
  await pass(DEFAULT_TIMING_OPTIONS.electionTimeoutMs * (how === "killed" ? 0.2 : 2));
  expect<number[]>(ledBy(n2).map(({ term }) => term)).toEqual(terms);
  await expectNoElection();
  expect(ledBy(n1)).toEqual([]);
  n3.boot();
  await untilAllAreLedBy(n3);
});

test("a node without a priority is elected if the preferred one lacks entries", async () => {
  const { machines, client, restart, settle, untilAllAreLedBy } = await started(3);
  const n3 = machines[2]!;
  await restart(n3, 1);
  n3.end("killed");
  await settle(client.put("key", "value"));
  machines[0]!.end("killed");
  n3.boot();
  await untilAllAreLedBy(n3);
  expect(await settle(client.get("key"))).toBeDefined();
});

test("a preferred node with a slow disk gets no leadership until the disk has recovered", async () => {
  const { machines, client, restart, settle, sleep, untilAllAreLedBy, expectNoElection } = await started(3);
  const [n2, n3] = [machines[1]!, machines[2]!];
  await restart(n3, 2);
  await restart(n2, 1);
  let isWriting = true;
  const write = async () => {
    for (let key = 0; isWriting; key++) await Promise.all([client.put(String(key), "value"), sleep(100)]);
  };
  const writes = write();
  n3.logDelaysMs = [1500];
  await untilAllAreLedBy(n2);
  await expectNoElection();
  n3.logDelaysMs = [0];
  await untilAllAreLedBy(n3);
  isWriting = false;
  await settle(writes);
});

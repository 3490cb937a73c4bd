import { expect, test } from "bun:test";
import { Hosts, type Member } from "../../test/support/replica/hosts.ts";

const VALUE = "v".repeat(64 * 1024);

/** Writes one value after the other, and returns how many milliseconds that takes. */
async function timeOfWrites(hosts: Hosts, leader: Member): Promise<number> {
  const startMs = hosts.clock.nowMs();
  for (let i = 0; i < 10; i++) {
    const written = leader.put(1, `k${i}`, VALUE);
    await hosts.clock.until(() => written.answer !== undefined);
    expect(written.answer!.kind).toBe("boolean");
  }
  return hosts.clock.nowMs() - startMs;
}

test("a leader's writes get slower as its strain grows, and none fails", async () => {
  const hosts = new Hosts(1);
  const leader = await hosts.leaderOf(1);
  const times: number[] = [];
  for (const strain of [0, 0.8, 0.9, 0.99]) {
    leader.engine.strain = strain;
    times.push(await timeOfWrites(hosts, leader));
  }
  for (let i = 1; i < times.length; i++) expect(times[i]).toBeGreaterThan(times[i - 1]!);
  expect(times.at(-1)).toBeLessThanOrEqual(times[0]! + 10 * 800);
  expect(leader.host.pacer.heldMs).toBeGreaterThan(times.at(-1)! - times[0]!);
});

test("a pause ends early when the engine has caught up", async () => {
  const hosts = new Hosts(1);
  const leader = await hosts.leaderOf(1);
  leader.engine.strain = 0.99;
  leader.engine.unloggedBytes += VALUE.length;
  await hosts.pass(100);
  expect(leader.host.pacer.isHolding).toBe(true);
  leader.engine.strain = 0;
  await hosts.pass(100);
  expect(leader.host.pacer.isHolding).toBe(false);
});

test("at a stop, a write waits until its timeout, and reads continue", async () => {
  const hosts = new Hosts(3);
  const leader = await hosts.leaderOf(1);
  await timeOfWrites(hosts, leader);
  leader.engine.pressure = "stop";
  await hosts.pass(100);
  const first = leader.put(1, "first", "v");
  await hosts.pass(3000);
  const second = leader.put(1, "second", "v");
  expect(first.answer).toBeUndefined();
  expect(leader.readStale(1, "k0").kind).toBe("value");
  await hosts.clock.until(() => first.answer !== undefined, 2500);
  expect(first.answer).toMatchObject({
    error: "UNAVAILABLE",
    message: expect.stringContaining("compactions"),
  });
  leader.engine.pressure = "none";
  await hosts.clock.until(() => second.answer !== undefined, 200);
  expect(second.answer!.kind).toBe("boolean");
});

test("one follower that is behind does not slow the leader; two do, and no write fails", async () => {
  const hosts = new Hosts(3);
  const leader = await hosts.leaderOf(1);
  const { term } = leader.host.replicas[1]!;
  const [first, second] = [...hosts.members.values()].filter((member) => member !== leader);
  first!.engine.strain = 0.99;
  // Less than one pause. The virtual clock also advances while a sync is in flight.
  expect(await timeOfWrites(hosts, leader)).toBeLessThan(800);
  second!.engine.strain = 0.99;
  expect(await timeOfWrites(hosts, leader)).toBeGreaterThan(2000);
  expect(leader.host.replicas[1]!.term).toBe(term);
});

test("a write waits for one pause, although the traffic of other groups starts the next at once", async () => {
  const hosts = new Hosts(1);
  const node = await hosts.leaderOf(1);
  node.engine.strain = 0.99;
  const applyOthers = (): void => {
    node.engine.unloggedBytes += VALUE.length;
    // The log stays busy, so the end of a pause finds a flush in progress.
    node.host.replicas[2]!.proposeRaw(undefined);
    hosts.clock.timer(10, applyOthers);
  };
  applyOthers();
  node.syncMs = 25;
  await hosts.pass(1000);
  for (let i = 0; i < 3; i++) {
    const written = node.put(1, "k", "v");
    await hosts.clock.until(() => written.answer !== undefined, 1000);
    expect(written.answer!.kind).toBe("boolean");
  }
});

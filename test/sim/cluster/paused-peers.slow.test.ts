/** A command that needs the answer of another node waits while that node runs a long step. */
import { expect, spyOn, test } from "bun:test";
import { keyIn, type Words } from "../world/several-groups.ts";
import { ask, type Busy, counting, FOLLOWER, startBusy } from "./busy-cluster.ts";

const start = (name: string): Promise<Busy> => startBusy(name, { ...FOLLOWER, groups: 4, costFactor: 200 });
const SCRIPT = "return 7";
const SHA = new Bun.CryptoHasher("sha1").update(SCRIPT).digest("hex");

async function send(busy: Busy, command: Words, node = busy.entry): Promise<unknown> {
  return (await ask(await busy.cluster.connect(node), [command]))[0];
}

/** Blocks `n1` for `seconds`, and returns after the first `afterMs` of that time. */
async function block(busy: Busy, seconds: number, afterMs: number): Promise<void> {
  void send(busy, counting([keyIn(0, "count")], seconds * 100), busy.cluster.machines[0]);
  await busy.cluster.wait(afterMs);
}

test.each([
  [1.8, 100],
  [20, 100],
  [20, 5000],
])("EVALSHA finds the script of a node in a step of %d s, %d ms into it", async (seconds, afterMs) => {
  const busy = await start(`script ${seconds} ${afterMs}`);
  await busy.finish(send(busy, ["EVAL_RO", SCRIPT, "1", keyIn(0, "key")], busy.cluster.machines[0]));
  await block(busy, seconds, afterMs);
  expect(await busy.finish(send(busy, ["EVALSHA", SHA, "1", keyIn(1, "key")]))).toBe("7");
});

test("SCRIPT FLUSH waits for a node in a long step", async () => {
  const busy = await start("flush");
  const [n1] = busy.cluster.machines;
  const [client] = await busy.connect(1, n1);
  await busy.finish(ask(client!, [["SCRIPT", "LOAD", SCRIPT]]));
  await block(busy, 10, 100);
  const startMs = busy.clock.nowMs();
  expect(await busy.finish(send(busy, ["SCRIPT", "FLUSH"]))).toBe("OK");
  expect(busy.clock.nowMs() - startMs).toBeGreaterThan(9000);
  expect(await busy.finish(ask(client!, [["SCRIPT", "EXISTS", SHA]]))).toEqual([["0"]]);
});

test("a node that hangs without a pause delays NOSCRIPT by only a second", async () => {
  const busy = await start("hanging");
  busy.cluster.machines[2].pause();
  const startMs = busy.clock.nowMs();
  expect(await busy.finish(send(busy, ["EVALSHA", SHA, "0"]))).toMatch(/^NOSCRIPT/);
  expect(busy.clock.nowMs() - startMs).toBeLessThan(1200);
});

test("a change of the metadata waits for a voter in a long step", async () => {
  const links = { megabitsPerSecond: 100, roundTripMs: 100, bufferMs: 50 };
  const busy = await startBusy("metadata", { groups: 4, costFactor: 200, links });
  const { machines } = busy.cluster;
  const leader = machines.find(({ components }) => components!.host.replicas[0]!.isLeader)!;
  const [blocked, lost] = machines.filter((machine) => machine !== leader);
  await busy.cluster.lead(0, blocked!);
  lost!.end("killed");
  await busy.cluster.wait(3000);
  // The voter confirms the leadership, but gets the change only after its step.
  const voter = blocked!.components!.host.systemReplica;
  const receive = voter.receive.bind(voter);
  const delay = spyOn(voter, "receive").mockImplementation((message, sentMs) => {
    if (message.kind !== "append") receive(message, sentMs);
  });
  const request = { kind: "createKeyspace", name: "new", mode: "raft", token: 1, forwarded: false } as const;
  const startMs = busy.clock.nowMs();
  const answer = leader.execute(request, "forward");
  await busy.cluster.wait(links.roundTripMs);
  void send(busy, counting([keyIn(0, "count")], 2000), blocked).then(() => delay.mockRestore());
  expect(await busy.finish(answer)).toMatchObject({ kind: "integer" });
  expect(busy.clock.nowMs() - startMs).toBeGreaterThan(15_000);
});

/**
 * What operators ask of a cluster, followed to its end, on whole nodes with a virtual clock. A removed node
 * stays needed until every group has removed it: a group in which it still votes may lack a majority without
 * it.
 */
import { expect, test } from "bun:test";
import type { Routing } from "../../../protocol/client/request-handler.ts";
import { THIS_PROGRAM } from "../../../protocol/feature-level.ts";
import { nodeId, shardId } from "../../../protocol/ids.ts";
import {
  type ChangeReplica,
  type ClientRequest,
  type ClientResponse,
  NO_SESSION,
  type ShardStatus,
} from "../../../protocol/messages.ts";
import { utf8 } from "../../../src/lib/bytes.ts";
import { seededRandom } from "../../../src/lib/prng.ts";
import { testSeed } from "../../support/seed.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";
import { bootFounders } from "../world/boot-founders.ts";
import type { SimulatedMachine } from "../world/machine.ts";
import { MemoryNetwork } from "../world/network.ts";

const SHARDS = 4;
const CHANGE_MS_MAX = 20_000;

class Machines {
  readonly clock = new VirtualClock();
  readonly #machines: readonly SimulatedMachine[];

  constructor(names: readonly string[], shards = SHARDS, replicas = 5) {
    const random = seededRandom(testSeed("administration"));
    const network = new MemoryNetwork(this.clock, random);
    this.#machines = bootFounders(names, { network, random, shards, replicas });
  }

  machine(name: string): SimulatedMachine {
    return this.#machines.find((machine) => machine.name === name)!;
  }

  async until(condition: () => boolean, what: string): Promise<void> {
    const deadlineMs = this.clock.nowMs() + CHANGE_MS_MAX;
    while (!condition()) {
      const failures = this.#machines.flatMap((machine) => machine.failures);
      if (failures.length > 0) throw new Error(failures.join("\n"));
      if (this.clock.nowMs() > deadlineMs)
        throw new Error(`timed out after ${CHANGE_MS_MAX} ms waiting until ${what}`);
      await this.clock.step();
    }
  }

  /**
   * Repeats `request` at node `name` until the answer has the wanted kind. Changes that are not possible yet
   * answer with a retryable error.
   */
  async ask(
    name: string,
    request: ClientRequest,
    routing: Routing,
    wanted: ClientResponse["kind"],
    what: string,
  ): Promise<void> {
    let isDone = false;
    let lastError = "";
    const ask = async (): Promise<void> => {
      while (!isDone) {
        const answer = await this.machine(name).execute(request, routing);
        isDone = typeof answer !== "string" && answer.kind === wanted;
        if (typeof answer !== "string" && answer.kind === "error") lastError = answer.message;
        await new Promise<void>((resolve) => this.clock.timer(50, resolve));
      }
    };
    ask();
    await this.until(() => isDone, what).catch((error) => {
      throw new Error(`${error.message}; the last error was: ${lastError}`);
    });
  }

  /** Removes `name`, and waits until the cluster has committed that. */
  remove(name: string): Promise<void> {
    const change = { kind: "changeMember", action: "remove", successor: "", forwarded: false } as const;
    return this.ask("n1", { ...change, node: nodeId(name) }, "redirect", "boolean", `${name} is removed`);
  }

  /**
   * Whether `names` lead all groups and are exactly their members. In the system group some members are
   * learners.
   */
  areMembers(names: readonly string[]): boolean {
    const views = names.flatMap((name) => this.machine(name).status()?.shards ?? []);
    const membersOf = ({ shard, voters, learners }: ShardStatus) =>
      shard < 0 ? [...voters, ...learners].sort() : voters;
    const led = views.filter(
      (view) =>
        view.role === "leader" && membersOf(view).join() === names.join() && view.outgoing.length === 0,
    );
    return new Set(led.map(({ shard }) => shard)).size === SHARDS + 1;
  }

  async serve(name: string): Promise<void> {
    for (let shard = 0; shard < SHARDS; shard++) {
      const request = { kind: "openSession", shard: shardId(shard) } as const;
      await this.ask(name, request, "forward", "integer", `shard ${shard} serves requests`);
    }
  }
}

test("a cluster of two nodes shrinks to one", async () => {
  const machines = new Machines(["n1", "n2"]);
  await machines.until(() => machines.areMembers(["n1", "n2"]), "the cluster is founded");
  await machines.remove("n2");
  await machines.until(() => machines.areMembers(["n1"]), "n1 is the only member");
  await machines.serve("n1");
});

test("three of five nodes can be removed at once, and can't reconnect", async () => {
  const machines = new Machines(["n1", "n2", "n3", "n4", "n5"]);
  await machines.until(() => machines.areMembers(["n1", "n2", "n3", "n4", "n5"]), "the cluster is founded");
  for (const name of ["n2", "n3", "n4"]) await machines.remove(name);
  await machines.until(() => machines.areMembers(["n1", "n5"]), "n1 and n5 are the only members");
  await machines.serve("n5");
  machines.machine("n3").end("killed");
  machines.machine("n3").boot();
  const connected = (): string[] =>
    machines
      .machine("n1")
      .status()!
      .peers.filter((peer) => peer.connected)
      .map(({ id }) => id);
  await machines.until(() => connected().join() === "n5", "n1 is connected to n5 only");
  await machines.until(() => machines.areMembers(["n1", "n5"]), "the members are unchanged");
  expect(connected()).toEqual(["n5"]);
});

test("a node without a majority still rejects a member that lost its disk", async () => {
  const machines = new Machines(["n1", "n2", "n3"]);
  await machines.until(() => machines.areMembers(["n1", "n2", "n3"]), "the cluster is founded");
  for (const name of ["n2", "n3"]) machines.machine(name).end("killed");
  const isLed = () =>
    machines
      .machine("n1")
      .status()!
      .shards.some(({ leader }) => leader !== null);
  await machines.until(() => !isLed(), "n1 has no leader");
  const join = { kind: "join", node: nodeId("n3"), incarnation: "another", forwarded: false } as const;
  const answer = await machines
    .machine("n1")
    .execute({ ...join, address: "n3:7001", labels: {}, program: THIS_PROGRAM }, "redirect");
  expect(answer).toMatchObject({ kind: "error", error: "WRONG_INCARNATION" });
});

test("leadership stays where an operator transferred it", async () => {
  const machines = new Machines(["n1", "n2", "n3"]);
  await machines.until(() => machines.areMembers(["n1", "n2", "n3"]), "the cluster is founded");
  const leads = (): string =>
    ["n1", "n2", "n3"]
      .filter((name) => {
        const view = machines
          .machine(name)
          .status()
          ?.shards.find(({ shard }) => shard === 1);
        return view?.role === "leader";
      })
      .join();
  const wanted = leads() === "n3" ? "n1" : "n3";
  const request = {
    kind: "transferLeader",
    to: nodeId(wanted),
    shard: shardId(1),
    forwarded: false,
  } as const;
  await machines.ask("n2", request, "redirect", "boolean", "leadership is transferred");
  const untilMs = machines.clock.nowMs() + 15_000;
  await machines.until(() => leads() !== wanted || machines.clock.nowMs() >= untilMs, "15 s have passed");
  expect(leads()).toBe(wanted);
});

test("a replica is added as a learner, promoted, demoted and removed while leaders crash", async () => {
  const names = ["n1", "n2", "n3", "n4"];
  const machines = new Machines(names, 1, 3);
  const views = (shard: number) =>
    names.flatMap((name) => {
      const view = machines
        .machine(name)
        .status()
        ?.shards.find((one) => one.shard === shard);
      return view === undefined ? [] : [{ name, ...view }];
    });
  const led = (shard: number) =>
    views(shard)
      .filter(({ role }) => role === "leader")
      .sort((a, b) => b.term - a.term)[0];
  const voters = () => led(0)?.voters.map(String) ?? [];
  const copies = () => led(0)?.learners.map(String) ?? [];
  const isSettled = () => led(0)?.outgoing.length === 0 && led(-1) !== undefined;
  await machines.until(() => isSettled() && voters().length === 3, "the cluster is founded");
  const fourth = names.find((name) => !voters().includes(name))!;
  const asked = (action: ChangeReplica["action"], at: string) => {
    const request = { kind: "changeReplica", action, node: nodeId(fourth), forwarded: false } as const;
    return machines.ask(at, { ...request, shard: shardId(0) }, "redirect", "boolean", `${action} ${fourth}`);
  };
  /** Asks for the change, and shortly afterwards crashes both leaders and restarts them. */
  const askWhileLeadersCrash = async (action: ChangeReplica["action"], afterMs: number) => {
    const leaders = [...new Set([led(0)!.name, led(-1)!.name])];
    const at = names.find((name) => !leaders.includes(name))!;
    const restarted = new Promise<void>((resolve) =>
      machines.clock.timer(afterMs, () => {
        // One after the other: the system group has three voters and needs two.
        const [first, second] = leaders;
        machines.machine(first!).end("killed");
        machines.clock.timer(3000, () => {
          machines.machine(first!).boot();
          if (second !== undefined) machines.machine(second).end("powerLost");
          machines.clock.timer(3000, () => {
            if (second !== undefined) machines.machine(second).boot();
            resolve();
          });
        });
      }),
    );
    let isOver = false;
    restarted.then(() => {
      isOver = true;
    });
    await asked(action, at);
    await machines.until(() => isOver && isSettled(), "all groups have leaders again");
  };
  const put = { kind: "put", stamp: NO_SESSION, key: utf8("a"), condition: "always" } as const;
  await machines.ask("n1", { ...put, value: utf8("1") }, "forward", "boolean", "a put");
  const has = (what: Uint8Array | undefined) => {
    let isSo = false;
    const request = { kind: "get", key: utf8("a"), consistency: "stale" } as const;
    machines
      .machine(fourth)
      .execute(request, "redirect")
      .then((answer) => {
        const value = typeof answer !== "string" && answer.kind === "value" ? answer.value : undefined;
        isSo = value?.[0] === what?.[0];
      });
    return () => isSo;
  };
  const untilHas = async (what: Uint8Array | undefined) => {
    for (let look = has(what); ; look = has(what)) {
      const lookMs = machines.clock.nowMs();
      await machines.until(
        () => look() || machines.clock.nowMs() > lookMs + 50,
        "the stale read is answered",
      );
      if (look()) return;
    }
  };

  // Before the fourth node has its replica, it must not answer reads with "no such key".
  let [blanks, others] = [0, 0];
  let isAdded = false;
  const look = (): void => {
    const request = { kind: "get", key: utf8("a"), consistency: "stale" } as const;
    machines
      .machine(fourth)
      .execute(request, "redirect")
      .then((answer) => {
        if (typeof answer !== "string" && answer.kind === "value" && answer.value === undefined) blanks++;
        else others++;
      });
    if (!isAdded) machines.clock.timer(1, look);
  };
  look();
  await askWhileLeadersCrash("add", 1);
  isAdded = true;
  expect(blanks).toBe(0);
  expect(others).toBeGreaterThan(0);
  expect([voters().length, copies()]).toEqual([3, [fourth]]);
  await untilHas(utf8("1"));
  await askWhileLeadersCrash("promote", 5);
  expect([voters().length, voters().includes(fourth), copies()]).toEqual([3, true, []]);
  await askWhileLeadersCrash("demote", 3);
  expect([voters().length, copies()]).toEqual([3, [fourth]]);
  await machines.ask("n1", { ...put, value: utf8("2") }, "forward", "boolean", "a put");
  await untilHas(utf8("2"));
  await askWhileLeadersCrash("remove", 2);
  expect([voters().length, voters().includes(fourth), copies()]).toEqual([3, false, []]);
  const isGone = () => views(0).every(({ name }) => name !== fourth);
  await machines.until(isGone, "its replica is deleted");
});

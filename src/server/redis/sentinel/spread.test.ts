import { describe, expect, test } from "bun:test";
import { nodeId } from "../../../../protocol/ids.ts";
import type { Topology } from "../../../../protocol/messages.ts";
import { workMeter } from "../../../../test/support/work-meters.ts";
import { fromUtf8, utf8 } from "../../../lib/bytes.ts";
import { Subscriptions, type Topic } from "../pubsub/subscriptions.ts";
import { masterFor } from "./master-for.ts";
import { Sentinel } from "./sentinel.ts";

/** Node names are single letters, so a string is a list of nodes. */
const ids = (names: string) => [...names].map(nodeId);

/** A client that prefers these nodes, in this order. */
function clientOf(preferred: string): string {
  for (let i = 0; ; i++) {
    const remote = `10.0.${i >> 8}.${i & 255}:50000`;
    const isNext = (name: string, rank: number): boolean => {
      const rest = ids("abcde").filter((id) => !preferred.slice(0, rank).includes(id));
      return (
        masterFor(
          rest.map((id) => ({ id })),
          remote,
        )!.id === name
      );
    };
    if ([...preferred].every(isNext)) return remote;
  }
}

/** The Sentinel of node `a` in a cluster of five. The first node of each group leads it. */
class World {
  nowMs = 0;
  applies = true;
  groups = ["bcd", "cde", "dea", "eab"];
  down = "";
  starting = "";
  prioritized = "";
  isCutOff = false;
  /** When each hanging node was last heard. */
  readonly heardMs = new Map<string, number>();
  readonly #subscriptions = new Subscriptions(workMeter(), () => {});
  readonly #unheardMs = (node: string): number => this.nowMs - (this.heardMs.get(node) ?? this.nowMs);
  readonly sentinel = new Sentinel(
    {
      clock: { nowMs: () => this.nowMs },
      cluster: { topology: () => this.#topology() },
      subscriptions: this.#subscriptions,
    },
    {
      names: ["jobs"],
      isUp: (node) => !this.down.includes(node),
      isSilent: (node) => this.#unheardMs(node) >= 500,
      spread: {
        applies: () => this.applies,
        isServing: (node) => !this.starting.includes(node),
        priorityOf: (node) => Number(this.prioritized.includes(node)),
        announce: (isCutOff) => {
          this.isCutOff = isCutOff;
        },
        unheardMs: this.#unheardMs,
        timeoutMs: 500,
      },
    },
  );

  constructor(changes: Partial<World> = {}) {
    Object.assign(this, changes);
    this.ask("a");
  }

  /** Makes the changes, and lets time pass. */
  run(durationMs: number, changes: Partial<World> = {}): void {
    Object.assign(this, changes);
    for (const endMs = this.nowMs + durationMs; this.nowMs < endMs; ) {
      this.nowMs += 100;
      this.sentinel.sweep();
    }
  }

  /** The array is empty until the answer has arrived. */
  ask(preferred: string, port = "50000"): string[] {
    const answers: string[] = [];
    const remote = clientOf(preferred).replace("50000", port);
    this.sentinel.ask("jobs", remote, ({ master }) => answers.push(master?.id ?? "none"));
    return answers;
  }

  subscribe(preferred: string, topic: Topic = "channels", name = "+switch-master"): string[] {
    const received: string[] = [];
    this.#subscriptions.add(topic, utf8(name), {
      identity: { user: undefined, client: clientOf(preferred) },
      protocolVersion: 2,
      push: (message) => {
        const lines = fromUtf8(message).split("\r\n");
        received.push(topic === "channels" ? lines.at(-2)! : `${lines.at(-4)} ${lines.at(-2)}`);
      },
      quit() {},
      connection: { disconnect() {} },
    });
    return received;
  }

  #topology(): Topology {
    const nodes = ids("abcde").map((id) => ({
      id,
      address: `${id}:1`,
      labels: {},
      standing: "member" as const,
      isUp: true,
    }));
    const shards = this.groups
      .map(ids)
      .map((replicas) => ({ leader: replicas[0]!, term: 1, replicas, copies: [] }));
    return { version: 1, view: 1, clusterId: "1", nodes, shards };
  }
}

describe("answers", () => {
  test("depend on the host, and not on the port", () => {
    const world = new World();
    for (const node of "abcde")
      for (const port of ["1", "2", "3"]) expect(world.ask(node, port)).toEqual([node]);
  });

  test("name the serving nodes with the highest leader priority, and clients return to those", () => {
    const world = new World({ prioritized: "bc" });
    expect([world.ask("db"), world.ask("dc")]).toEqual([["b"], ["c"]]);
    world.run(100, { down: "bc" });
    expect(world.ask("db")).toEqual(["d"]);
    const events = world.subscribe("db");
    world.run(100);
    world.run(2000, { down: "" });
    expect(world.ask("db")).toEqual(["b"]);
    expect(events).toEqual([expect.stringContaining("jobs d 1 b 1")]);
  });

  test("do not wait for an election, or for a group without a majority", () => {
    const world = new World();
    world.run(100, { down: "bc" });
    expect([world.ask("a"), world.ask("e"), world.ask("bce")]).toEqual([["a"], ["e"], ["e"]]);
  });

  test("wait only for the clients of a silent node, and stay if it is heard again", () => {
    const world = new World();
    world.heardMs.set("c", 0);
    world.run(600);
    const answer = world.ask("cd");
    expect([answer, world.ask("d")]).toEqual([[], ["d"]]);
    world.heardMs.clear();
    world.run(100);
    expect(answer).toEqual(["c"]);
  });

  test("survive stalls of this node, after which all others seem silent", () => {
    const world = new World();
    const events = world.subscribe("c", "patterns", "*");
    for (let stall = 0; stall < 3; stall++) {
      for (const node of "bcde") world.heardMs.set(node, world.nowMs + 1);
      world.nowMs += 800;
      world.run(100);
      expect(world.isCutOff).toBe(false);
    }
    world.heardMs.clear();
    world.run(2_000);
    expect(events).toEqual([]);
  });

  test("wait until a node that has just started has heard all members, or for a second", () => {
    const world = new World({ starting: "cd" });
    const answers = [world.ask("ce"), world.ask("de")];
    world.run(900, { starting: "d" });
    expect(answers).toEqual([[], []]);
    world.run(100);
    expect(answers).toEqual([["c"], ["e"]]);
  });

  test("name no master in a minority, even if it has the majority of a group", () => {
    const world = new World();
    world.run(3_000);
    world.run(100, { down: "bce" });
    expect([world.ask("a"), world.isCutOff]).toEqual([["none"], true]);
  });

  test("name the few nodes to which all groups have moved", () => {
    const world = new World();
    world.run(100, { down: "bce", groups: ["ad", "da"] });
    expect(world.ask("cd")).toEqual(["d"]);
  });

  test("do not gather all clients on the first nodes that recover", () => {
    const world = new World({ starting: "bcd" });
    world.run(3_000);
    expect([..."abcde"].flatMap((node) => world.ask(node)).join("")).toBe("abcde");
  });

  test("name the leader if no node is ready", () => {
    const world = new World();
    world.run(100, { starting: "abcde" });
    expect(world.ask("d")).toEqual(["b"]);
  });
});

describe("events", () => {
  test("move the clients of a hanging node, and no others", () => {
    const world = new World();
    const switches = ["cd", "ce", "d"].map((preferred) => world.subscribe(preferred));
    const [affected, other] = ["cd", "e"].map((preferred) => world.subscribe(preferred, "patterns", "*"));
    world.heardMs.set("c", 0);
    world.run(700);
    expect([world.ask("cd"), affected]).toEqual([["d"], ["+sdown master jobs c 1"]]);
    const late = world.subscribe("cd");
    world.run(900);
    expect(switches).toEqual([[], [], []]);
    world.run(100);
    expect(switches).toEqual([["jobs c 1 d 1"], ["jobs c 1 e 1"], []]);
    world.heardMs.clear();
    world.run(3_000);
    expect([switches.flat().length, late]).toEqual([2, []]);
    expect(affected).toEqual(["+sdown master jobs c 1", "+switch-master jobs c 1 d 1"]);
    // node-redis may be reading from the node as a replica.
    expect(other).toEqual(["+sdown slave c:1 c 1 @ jobs e 1"]);
  });

  test("wait while the substitute is in doubt, because ioredis must not get one while it asks", () => {
    const world = new World();
    const switches = ["cd", "ce"].map((preferred) => world.subscribe(preferred));
    world.heardMs.set("d", 500);
    world.run(1_100, { down: "c" });
    expect([world.ask("cd"), switches]).toEqual([[], [[], ["jobs c 1 e 1"]]]);
    world.heardMs.clear();
    world.run(1_000);
    expect(switches[0]).toEqual(["jobs c 1 d 1"]);
  });

  test("leave clients on a node that returns within a second", () => {
    const world = new World();
    const switches = world.subscribe("cd");
    world.run(500, { down: "c" });
    world.run(3_000, { down: "" });
    expect(switches).toEqual([]);
  });

  test("follow two losses, and the second does not delay the clients of the first", () => {
    const world = new World();
    const switches = ["cd", "ced", "eb"].map((preferred) => world.subscribe(preferred));
    world.run(500, { down: "c" });
    world.run(600, { down: "ce" });
    expect(switches).toEqual([["jobs c 1 d 1"], [], []]);
    world.run(500);
    expect(switches).toEqual([["jobs c 1 d 1"], ["jobs c 1 d 1"], ["jobs e 1 b 1"]]);
  });

  test.each([
    ["the substitute fails", "d", "jobs d 1 c 1"],
    ["it fails again", "c", "jobs c 1 d 1"],
  ])("reach the clients of a node that has returned if %s", (_case, down, event) => {
    const world = new World();
    const early = world.subscribe("cd");
    world.run(2_000, { down: "c" });
    const reconnected = world.subscribe("cd");
    world.run(2_000, { down: "" });
    const fresh = world.subscribe("cd");
    world.run(2_000, { down });
    expect([early, reconnected]).toEqual([["jobs c 1 d 1", event], [event]]);
    expect(fresh).toEqual(down === "c" ? [event] : []);
  });

  test("do not disturb the subscribers of a node that starts", () => {
    const world = new World({ down: "bcde", starting: "a" });
    const events = [..."abcde"].map((node) => world.subscribe(node, "patterns", "*"));
    world.run(200);
    world.run(200, { down: "bc" });
    world.run(2_000, { down: "" });
    world.run(2_000, { starting: "" });
    expect(events.flat()).toEqual([]);
  });

  test("leave clients on the leader when spreading begins, and reach them if it fails", () => {
    const world = new World({ applies: false });
    const events = world.subscribe("d", "patterns", "+switch*");
    expect(world.ask("d")).toEqual(["b"]);
    world.run(200, { applies: true, starting: "abcde" });
    world.run(3_000, { starting: "" });
    expect([world.ask("d"), events]).toEqual([["d"], []]);
    world.run(1_100, { down: "b" });
    expect(events).toEqual(["+switch-master jobs b 1 d 1"]);
  });

  test("move clients to the leader when spreading ends", () => {
    const world = new World();
    const switches = ["b", "d"].map((preferred) => world.subscribe(preferred));
    world.run(1_100, { applies: false });
    expect(switches).toEqual([[], ["jobs d 1 b 1"]]);
  });

  test("send node-redis to another sentinel if this one is cut off", () => {
    const world = new World();
    const events = world.subscribe("c", "patterns", "[-+]sdown");
    const switches = world.subscribe("c");
    world.run(3_000, { down: "bcde" });
    expect(events).toContain("+sdown master jobs c 1");
    world.run(3_000, { down: "" });
    expect([events.length, switches]).toEqual([5, []]);
  });
});

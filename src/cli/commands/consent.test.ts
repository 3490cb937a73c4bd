import { expect, test } from "bun:test";
import { errorResponse } from "../../../protocol/errors.ts";
import { nodeId } from "../../../protocol/ids.ts";
import type { ClusterStatus, NodeStatus } from "../../../protocol/messages.ts";
import { FakeCluster } from "../../../test/support/client/fake-cluster.ts";
import { FakeWorld } from "../../../test/support/client/fake-world.ts";
import { EMPTY_STATUS } from "../../../test/support/empty-status.ts";
import { Client } from "../../client/cluster-client.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { runOnce } from "../cli.ts";
import { costOfLearners, costOfLeaving } from "./consent.ts";
import { doubtAboutNode } from "./members.ts";

type Node = ClusterStatus["nodes"][number];

/** `nodes`: their standing or state, by name. */
function statusOf(
  nodes: Record<string, Node["standing"] | Node["state"]>,
  toleratedFailures = 1,
): ClusterStatus {
  return {
    ...EMPTY_STATUS,
    nodes: Object.entries(nodes).map(([id, word]) => ({
      id: nodeId(id),
      address: "",
      state: word === "dead" ? "dead" : "alive",
      standing: word === "draining" || word === "removed" ? word : "member",
      lastSeenMs: 0,
      load: null,
      status: null,
      error: null,
    })),
    redundancy: { replicas: 3, missing: 0, toleratedFailures, toleratedLosses: 1 },
  };
}

const three = statusOf({ n1: "member", n2: "member", n3: "member" });

test("a node can leave at no cost while enough others are up", () => {
  const four = { n1: "member", n2: "member", n3: "member", n4: "member" } as const;
  expect(costOfLeaving(statusOf(four), "n2")).toBeUndefined();
  expect(costOfLeaving(three, "n9")).toBeUndefined();
  // The cluster refuses that, so a warning would only confuse.
  expect(costOfLeaving(statusOf({ n1: "member" }, 0), "n1")).toBeUndefined();
  expect(costOfLeaving(three, "n2")).toContain(
    "2 nodes are left to hold shards, and each shard should have 3",
  );
  expect(costOfLeaving(three, "n2")).toContain("If one more node fails, nothing is served.");
  // Another drain is under way.
  expect(costOfLeaving(statusOf({ ...four, n4: "draining" }), "n2")).toContain("2 nodes are left");
  expect(costOfLeaving(statusOf({ n1: "member", n2: "member", n3: "removed" }), "n2")).toContain(
    "all data is",
  );
  // The replicas of n2 have nowhere to go, and n2 is needed for the majority.
  const down = costOfLeaving(statusOf({ ...four, n4: "dead" }, 0), "n2");
  expect(down).toContain("n4 is down, and can't take replicas. Keep n2 running until status shows");
});

test("a node that is down can't be kept running, and shards without a majority can't move", () => {
  const dead = statusOf({ n1: "member", n2: "member", n3: "dead" }, 0);
  expect(costOfLeaving(dead, "n3")).toContain("2 nodes are left");
  expect(costOfLeaving(dead, "n3")).not.toContain("Keep n3 running");
  const lag = ["n1", "n2"].map((id) => ({ node: nodeId(id), entries: null }));
  const shard = { shard: 4, leader: null, term: 1, commitIndex: 1, appliedIndex: 1, copies: [], lag };
  const unserved = { ...statusOf({ n1: "member", n2: "dead", n3: "dead" }, 0), shards: [shard, shard] };
  expect(costOfLeaving(unserved, "n2")).toBe(
    "2 shards have no majority, and can't leave n2 until n2, n3 are started again. If the disks are lost, see recover --help.",
  );
  expect(costOfLeaving(unserved, "n3")).toContain("without n3, 2 nodes are left");
});

test("shards that only lack a leader can move", () => {
  const status = statusOf({ n1: "member", n2: "member", n3: "dead", n4: "member" }, 0);
  const lag = ["n1", "n2", "n3"].map((id) => ({ node: nodeId(id), entries: null }));
  const shard = { shard: 4, leader: null, term: 1, commitIndex: 1, appliedIndex: 1, copies: [], lag };
  expect(costOfLeaving({ ...status, shards: [shard] }, "n3")).toBeUndefined();
  // A learner has no vote.
  const withLearner = { ...shard, copies: [nodeId("n2")] };
  expect(costOfLeaving({ ...status, shards: [withLearner] }, "n3")).toContain("no majority");
});

test("a learner may be one of the last replicas", () => {
  const lag = (entries: (number | null)[]) =>
    entries.map((count, at) => ({ node: nodeId(`n${at + 1}`), entries: count }));
  const shard = {
    shard: 4,
    leader: nodeId("n1"),
    term: 1,
    commitIndex: 1,
    appliedIndex: 1,
    copies: [nodeId("n3")],
  };
  const short = { ...three, shards: [{ ...shard, lag: lag([0, 0, 0]) }] };
  expect(costOfLearners(short, "n3", undefined)).toContain("shard 4 has fewer than 3 replicas");
  expect(costOfLearners(short, "n3", 5)).toBeUndefined();
  expect(costOfLearners(short, "n2", undefined)).toBeUndefined();
  const plenty = { ...three, shards: [{ ...shard, lag: lag([0, 0, 0, 0]) }] };
  expect(costOfLearners(plenty, "n3", undefined)).toBeUndefined();
});

/**
 * Runs commands against nodes that report `status`. `replicas` collects the numbers that the commands set.
 */
function operatorOf(status: ClusterStatus | undefined) {
  const world = new FakeWorld();
  const cluster = new FakeCluster(world, 3, 4);
  const changes: string[] = [];
  const replicas: number[] = [];
  for (const node of cluster.nodes) {
    node.behave((request) => {
      if (request.kind === "status")
        return status ? { kind: "clusterStatus", status } : errorResponse("DENIED", "no");
      if (request.kind === "setReplicas") {
        if (!request.dryRun) replicas.push(request.replicas);
        return { kind: "value", value: new Uint8Array(), ageMs: 0 };
      }
      if (request.kind !== "changeMember") return "serve";
      changes.push(request.action);
      return { kind: "boolean", value: true };
    });
  }
  const run = async (args: string[], answer?: string) => {
    const said = { out: "", errors: "", questions: 0 };
    const code = await world.until(
      runOnce(args, {
        variables: {},
        look: { tables: false, colors: false },
        connect: (options) => Client.open({ ...options, addresses: cluster.addresses }, world),
        readInput: () => Promise.resolve(new Uint8Array()),
        writeOut: (bytes) => {
          said.out += fromUtf8(bytes);
        },
        flush: () => Promise.resolve(),
        wait: () => Promise.resolve(),
        writeError: (text) => {
          said.errors += text;
        },
        ask:
          answer === undefined
            ? undefined
            : () => {
                said.questions++;
                return Promise.resolve(answer);
              },
      }),
    );
    return { code, ...said, changes: changes.splice(0).length };
  };
  return { run, replicas };
}

test.each(["drain n2", "remove n2", "replace n2 n3"])(
  "%s needs --yes in a script, and asks a person",
  async (line) => {
    const command = line.split(" ");
    const { run } = operatorOf(three);
    const warned = { errors: expect.stringContaining("warning: without n2, 2 nodes are left") };
    const refused = { code: 1, changes: 0, errors: expect.stringContaining("without a terminal, add --yes") };
    expect(await run(command)).toMatchObject(refused);
    const script = await run([...command, "--yes"]);
    expect(script).toMatchObject({ code: 0, questions: 0, changes: 1, ...warned });
    expect(await run(command, "n")).toMatchObject({
      code: 1,
      out: "nothing was changed\n",
      questions: 1,
      changes: 0,
      ...warned,
    });
    expect(await run(command, "y")).toMatchObject({ code: 0, out: script.out, questions: 1, changes: 1 });
    expect(await run([...command, "--yes"], "n")).toMatchObject({ code: 0, questions: 0, changes: 1 });
  },
);

test("a change whose cost is unknown needs consent", async () => {
  const errors = expect.stringContaining("cannot check whether this change is safe");
  expect(await operatorOf(undefined).run(["remove", "n2"])).toMatchObject({ code: 1, changes: 0, errors });
});

const four = statusOf({ n1: "member", n2: "member", n3: "member", n4: "member" });
const replacing = {
  ...four,
  nodes: four.nodes.map((node) => (node.id === "n4" ? { ...node, replaces: nodeId("n3") } : node)),
};

test("a node and its replacement count as one", () => {
  expect(costOfLeaving(replacing, "n3")).toBeUndefined();
  expect(costOfLeaving(replacing, "n4")).toBeUndefined();
  expect(costOfLeaving(replacing, "n1")).toContain("2 nodes are left");
});

test("the cancellation of a replacement names a cure only if a member is down", () => {
  const withOld = (standing: Node["standing"]): ClusterStatus => ({
    ...replacing,
    nodes: replacing.nodes.map((node) =>
      node.id === "n3" ? { ...node, standing, state: "dead" } : { ...node, status: {} as NodeStatus },
    ),
  });
  expect(costOfLeaving(withOld("member"), "n4")).toContain("n4 may be unable to leave while n3 is down. St");
  expect(costOfLeaving(withOld("draining"), "n4")).toEndWith("nothing is served.");
});

test.each(["replace n3 n9", "replace n3 n3"])(
  "%s leaves its error to the cluster, without a warning",
  async (line) => {
    const { errors, questions } = await operatorOf(three).run(line.split(" "), "y");
    expect([errors.includes("warning"), questions]).toEqual([false, 0]);
  },
);

test("a node that is already removed causes no warning", () => {
  expect(costOfLeaving(statusOf({ n1: "member", n2: "member", n3: "removed" }), "n3")).toBeUndefined();
});

test("replace leaves the refusal of a swapped pair to the cluster, without a warning", async () => {
  const { errors, questions } = await operatorOf(replacing).run(["replace", "n4", "n3"], "y");
  expect([errors.includes("warning"), questions]).toEqual([false, 0]);
});

test("replace warns if the successor has joined for another node, unless the named one is down", () => {
  const running = {
    ...replacing,
    nodes: replacing.nodes.map((node) => ({ ...node, status: {} as NodeStatus })),
  };
  expect(doubtAboutNode(running, "n1", "n4")).toContain("although n4 has joined to replace n3");
  expect(doubtAboutNode(running, "n3", "n4")).toBeUndefined();
  expect(doubtAboutNode(replacing, "n1", "n4")).toBeUndefined();
});

test("remove lowers the number of replicas only if a person agrees", async () => {
  const { run, replicas } = operatorOf({
    ...four,
    redundancy: { ...four.redundancy!, replicas: 5 },
  });
  const advised = { code: 0, questions: 0, errors: expect.stringContaining("flotilla replicas 3") };
  expect(await run(["remove", "n4", "--yes"])).toMatchObject(advised);
  expect(await run(["remove", "n4", "--yes"], "y")).toMatchObject(advised);
  expect(replicas).toEqual([]);
  expect(await run(["remove", "n4"], "y")).toMatchObject({ code: 0, questions: 2, changes: 1 });
  expect(replicas).toEqual([3]);
});

test("remove offers no number of replicas that survives no failure", async () => {
  const { run, replicas } = operatorOf(three);
  expect(await run(["remove", "n3"], "y")).toMatchObject({ code: 0, questions: 1 });
  expect(replicas).toEqual([]);
});

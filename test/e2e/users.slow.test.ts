/** A cluster with users and without TLS: its nodes prove their identity with a secret. */
import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { THIS_PROGRAM } from "../../protocol/feature-level.ts";
import { nodeId } from "../../protocol/ids.ts";
import { joinCluster } from "../../src/cluster/membership/joining.ts";
import { bunTransport } from "../../src/env/bun-transport.ts";
import { systemClock } from "../../src/env/system-clock.ts";
import { systemRandom } from "../../src/env/system-random.ts";
import { cli } from "../support/cli.ts";
import { type TestCluster, withCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-port.ts";
import type { NodeProcess } from "../support/node-process.ts";
import { MemoryLog } from "../support/server/memory-log.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-users-"));
const SECRET_FLAGS = ["--cluster-secret-file", join(directory, "secret")];
writeFileSync(join(directory, "secret"), "5eed".repeat(16));
afterAll(() => rmSync(directory, { recursive: true }));

/** What a node that joins `cluster` with this token says when it is refused; empty if it serves. */
async function attemptToJoin(
  cluster: TestCluster,
  id: string,
  token: string,
  ...flags: string[]
): Promise<string> {
  const file = join(cluster.node("n1").dataDirectory, "..", `${id}.token`);
  writeFileSync(file, `${token}\n`);
  const node = cluster.joiner(id, ...(token === "" ? [] : ["--join-token-file", file]), ...flags);
  return await node.start().then(
    () => "",
    (error: Error) => error.message,
  );
}

test("nodes join a cluster with users only with a token, and each client authenticates", async () => {
  await withCluster({ nodes: 2, shards: 2 }, async (cluster) => {
    const secretFile = join(cluster.node("n1").dataDirectory, "..", "secret");
    writeFileSync(secretFile, `${"5eed".repeat(16)}\n`);
    const anyone = await cluster.connect();
    await expect(anyone.setUser("admin", ["on"])).rejects.toThrow("--cluster-secret-file");
    expect(await attemptToJoin(cluster, "n8", "", ...SECRET_FLAGS)).toContain("--allow-plain");
    cluster.nodes = cluster.nodes.slice(0, 2);
    for (const id of ["n1", "n2"]) {
      await cluster.node(id).kill("SIGTERM");
      const node = cluster.withFlags(id, "--cluster-secret-file", secretFile, "--allow-plain");
      await node.start();
      await cluster.untilCaughtUp(node);
    }
    await anyone.setUser("admin", ["on", ">pw1", "allkeys", "allchannels", "+@all"]);
    await anyone.setUser("default", ["off"]);
    const admin = await cluster.connect({ user: "admin", password: "pw1" });
    await admin.put("key", "value");
    const identity = join(cluster.node("n1").dataDirectory, "identity.json");
    expect(statSync(identity).mode & 0o007).toBe(0);

    expect(await attemptToJoin(cluster, "n3", "")).toContain("token create");
    const token = await admin.createToken();
    expect(await attemptToJoin(cluster, "n4", token)).toContain("--cluster-secret-file");
    const flags = ["--cluster-secret-file", secretFile];
    expect(await attemptToJoin(cluster, "n5", "wrong", ...flags)).toContain("can't join");
    expect(await attemptToJoin(cluster, "n6", token, ...flags)).toBe("");
    expect(await attemptToJoin(cluster, "n7", token, ...flags)).toContain("can't join");

    // A node knows the users before it serves again.
    await cluster.node("n1").kill("SIGKILL");
    await cluster.node("n1").start();
    for (const id of ["n1", "n6"]) {
      const addresses = [cluster.node(id).address];
      expect((await cli(addresses, "get", "key")).errors).toContain("authenticate");
      const login = { addresses, user: "admin", password: "pw1" };
      expect(await (await cluster.connect(login)).getText("key")).toBe("value");
    }
    // A node creates the file with its first event, and one node may have received every request.
    const audits = ["n1", "n2"]
      .map((id) => join(cluster.node(id).dataDirectory, "audit.log"))
      .filter((path) => existsSync(path))
      .map((path) => readFileSync(path, "utf8"));
    expect(audits.join("")).toContain('"event":"changeUser"');
    expect(audits.join("")).toContain('"event":"createToken"');
    expect(audits.join("")).not.toMatch(new RegExp(`pw1|${token}`));
  });
});

/** Creates a user, and returns a client of n1 once every node has saved that user. */
async function addUser(cluster: TestCluster) {
  const client = await cluster.connect({ addresses: [cluster.node("n1").address] });
  await client.setUser("admin", ["on", ">pw1", "+@all"]);
  await eventually("every node has saved the user", () =>
    cluster.nodes.every(({ dataDirectory }) =>
      readFileSync(join(dataDirectory, "identity.json"), "utf8").includes('"admin"'),
    ),
  );
  return client;
}

/** Asks `seed` to admit the node `id`, which does not run. Retries for as long as `seed` runs. */
function requestJoin(seed: NodeProcess, token: string, id: string, port: number, log = new MemoryLog()) {
  const env = { clock: systemClock(), random: systemRandom(), transport: bunTransport(), log };
  const node = { node: nodeId(id), incarnation: id.slice(1).repeat(16), address: `127.0.0.1:${port}` };
  const request = { ...node, labels: {}, program: THIS_PROGRAM };
  return joinCluster(
    env,
    [seed.address],
    async () => request,
    () => !seed.isRunning,
    { token },
  );
}

test("a node that missed the reply to its join repeats it with the used token, which admits no other node", async () => {
  await withCluster({ nodes: 1, shards: 1, flags: SECRET_FLAGS }, async (cluster) => {
    const token = await (await addUser(cluster)).createToken();
    const joinAs = (id: string, port: number) => requestJoin(cluster.node("n1"), token, id, port);
    const [first, second] = freePorts(2);
    const { nodes } = (await joinAs("n2", first!))!;
    expect(nodes.map(({ id }) => id)).toEqual([nodeId("n1"), nodeId("n2")]);
    expect((await joinAs("n2", first!))!.nodes).toEqual(nodes);
    await expect(joinAs("n3", second!)).rejects.toThrow("the token was used already");
    // Nor does it change the address of a member, or reveal its incarnation.
    await expect(joinAs("n2", second!)).rejects.toThrow("the token was used already");
    await expect(joinAs("n1", second!)).rejects.toThrow("the token was used already");
  });
});

/** Asks `seed` for a join that has to wait until `repair` has let `seed` catch up. */
async function expectDelayedJoin(seed: NodeProcess, token: string, repair: () => unknown): Promise<void> {
  const log = new MemoryLog();
  const joined = requestJoin(seed, token, "n4", freePorts(1)[0]!, log);
  const isWaiting = () => log.lines.some((line) => line.includes("cannot check the join token"));
  await Promise.race([joined, eventually("the seed says that it is behind", isWaiting)]);
  await repair();
  expect((await joined)!.nodes.map(({ id }) => id)).toContain(nodeId("n4"));
}

test("a token stays usable at a member that was down when the token was created", async () => {
  await withCluster({ nodes: 3, shards: 1, flags: SECRET_FLAGS }, async (cluster) => {
    const client = await addUser(cluster);
    const [n1, n2, n3] = [cluster.node("n1"), cluster.node("n2"), cluster.node("n3")];
    await n3.kill("SIGTERM");
    const token = await client.createToken();
    await Promise.all([n1.kill("SIGKILL"), n2.kill("SIGKILL")]);
    await n3.start();
    await expectDelayedJoin(n3, token, () => n1.start());
    await expect(requestJoin(n3, "wrong", "n5", freePorts(1)[0]!)).rejects.toThrow("token create");
  });
});

test("a token stays usable at a member that was cut off just before the token was created", async () => {
  await withCluster({ nodes: 3, shards: 1, proxies: "links", flags: SECRET_FLAGS }, async (cluster) => {
    const client = await addUser(cluster);
    const [systemGroup] = (await client.status({ scope: "node" })).shards;
    const follower = cluster.node(systemGroup!.leader === "n3" ? "n2" : "n3");
    cluster.isolate(follower, "stall");
    await expectDelayedJoin(follower, await client.createToken(), () => cluster.rejoin(follower));
  });
});

/**
 * The upgrade with a full stop: today's nodes start on the directories of an older cluster, and raise its
 * feature level before they serve.
 */
import { describe, expect, test } from "bun:test";
import { ByteWriter } from "../../protocol/cbor.ts";
import { LOWEST_LEVEL, type Program, THIS_LEVEL } from "../../protocol/feature-level.ts";
import { decodeHello, encodeHello } from "../../protocol/peer/peer-codec.ts";
import { encodePreamble } from "../../protocol/preamble.ts";
import { RECOVER_COMMAND } from "../../src/cli/commands/recover.ts";
import { utf8 } from "../../src/lib/bytes.ts";
import { eventually } from "../support/eventually.ts";
import { frameOf } from "../support/protocol/frames.ts";
import { askNode, RawConnection } from "../support/raw-connection.ts";
import { IS_NIGHTLY } from "../support/rounds.ts";
import { RespClient } from "../support/server/resp-client.ts";
import {
  checkAndWrite,
  expectEqualReplicas,
  expectToSurviveKills,
  type StoredCluster,
  storedCluster,
  unpackCluster,
} from "./stored-clusters.ts";

const TAILS = ["tail-0.1.0", "tail-0.2.0", "mixed", "raised"].map(storedCluster);
const STALE_READ = { kind: "get", key: utf8("k"), consistency: "stale" } as const;

/** What `n3` of `tail-0.1.0` sends to a peer after its preamble, when it runs 0.1.0. */
const FIRST_HELLO = Buffer.from(
  "000000bc400000000000a9646e6f6465626e3369636c757374657249647039343039363662633832383466656462" +
    "6b696e6361726e6174696f6e7062386361663133633365316238373631676d656d6265727383626e31626e32626e33" +
    "6873657474696e6773a36673686172647304687265706c69636173036c7669727475616c4e6f646573189667616464" +
    "726573736f3132372e302e302e313a3137353333666c6162656c73a0676c656173654d73006970726f6d6973654d73" +
    "0072df9734",
  "hex",
);

/** The nightly run tests all clusters, and other runs test the one at `usual`. */
function selection(clusters: readonly StoredCluster[], usual: string): StoredCluster[] {
  return IS_NIGHTLY ? [...clusters] : [storedCluster(usual)];
}

// `every-cluster.slow.test.ts` does the same with the other clusters.
test("a cluster survives SIGKILL before, during and after the rise of its level", () =>
  expectToSurviveKills(storedCluster("tail-0.2.0")));

test("a node without a majority refuses clients, but reports its status", async () => {
  await using cluster = await unpackCluster(storedCluster("tail-0.1.0"));
  await cluster.start([0]);
  const port = cluster.portOf(0);
  const waits = /starting, and waits for a majority .* new version/;
  expect(await askNode(port, STALE_READ)).toMatchObject({
    error: "UNAVAILABLE",
    message: expect.stringMatching(waits),
  });
  const client = await cluster.connect();
  expect((await client.status()).nodes.map(({ id }) => String(id))).toEqual(["n1", "n2", "n3"]);

  const oldClient = await RawConnection.open(port);
  await oldClient.handshake(encodePreamble("client", 1, 3));
  expect(await oldClient.request({ kind: "ping" })).toMatchObject({
    error: "UNSUPPORTED_VERSION",
    message: expect.stringContaining("upgrade the client library"),
  });
  await oldClient.untilClosed();
});

function helloOf(program: Program): Uint8Array {
  const writer = new ByteWriter();
  encodeHello(writer, { ...decodeHello(frameOf(FIRST_HELLO)), program });
  return writer.copy();
}

describe.each([
  ["0.1.0", FIRST_HELLO],
  ["0.8.0", helloOf({ version: "0.8.0", featureLevel: 8 })],
])("a member that still runs %s", (version, hello) => {
  const refusal = new RegExp(
    `n3 runs Flotilla ${version} .*: stop every node that is older, and start it with`,
  );
  const expectRefusal = async (port: number) => {
    const peer = await RawConnection.open(port);
    await peer.handshake(encodePreamble("peer"));
    peer.send(hello);
    expect(await peer.response()).toMatchObject({
      error: "WRONG_CLUSTER",
      message: expect.stringMatching(refusal),
    });
    await peer.untilClosed();
  };

  test("is refused, and stops a node that awaits the rise of the level", async () => {
    await using cluster = await unpackCluster(storedCluster("tail-0.1.0"));
    await cluster.start([0]);
    await expectRefusal(cluster.portOf(0));
    await eventually("n1 exits", () => cluster.running.length === 0);
    await eventually("n1 names the step", () =>
      cluster.linesOf(0).some((line) => line.startsWith("n3 runs") && refusal.test(line)),
    );
  });

  test("is refused and logged once by a cluster that has risen, which keeps serving", async () => {
    const stored = storedCluster("tail-0.1.0");
    await using cluster = await unpackCluster(stored);
    await cluster.start([0, 1]);
    await cluster.untilLevel(LOWEST_LEVEL.level);
    for (let attempt = 0; attempt < 3; attempt++) await expectRefusal(cluster.portOf(0));
    await checkAndWrite(stored, cluster, 0);
    expect(cluster.linesOf(0).filter((line) => refusal.test(line))).toHaveLength(1);
  });
});

describe.each(selection(TAILS, "tail-0.1.0"))("$name", (stored) => {
  test("opens without a lost node, serves a watch, and reaches the next level with a replacement", async () => {
    await using cluster = await unpackCluster(stored);
    // The node that lags behind gets the old log commands from the other one.
    await cluster.start([1, 2]);
    const client = await cluster.connect();
    // No write has reached the group of this key.
    using watcher = client.watch({ key: "{a}idle" });
    await watcher.ready;
    for (const value of ["watched", "v"]) await client.put("{a}idle", value);
    expect((await watcher[Symbol.asyncIterator]().next()).value).toMatchObject({
      kind: "put",
      valueText: "watched",
    });
    watcher.close();
    await checkAndWrite(stored, cluster, 0);
    expect(await client.status()).toMatchObject({
      featureLevel: LOWEST_LEVEL.level,
      upgrade: { waitsFor: ["n1"] },
    });

    // A node that has stored the level serves stale reads without a majority.
    await cluster.stop();
    await cluster.start([1]);
    expect(await askNode(cluster.portOf(1), STALE_READ)).toMatchObject({ kind: "value" });
    await cluster.start([2]);
    await cluster.join({ flags: ["--replaces", "n1"] });
    await client.replaceNode("n1", "n4");
    await cluster.untilLevel(THIS_LEVEL.level);
    await eventually("n4 has replaced n1", async () =>
      (await client.status()).nodes.every(({ id, standing }) => id !== "n1" || standing === "removed"),
    );
    await checkAndWrite(stored, cluster, 1);
    await expectEqualReplicas(cluster);
  });

  test("is recovered from one node", async () => {
    await using cluster = await unpackCluster(stored);
    await cluster.start([0]);
    const client = await cluster.connect();
    const recover = RECOVER_COMMAND.plan([], { yes: true });
    await eventually(
      "the recovery succeeds",
      async () => {
        const reply = await recover({ client, warn: () => {}, ask: undefined, readInput: undefined });
        if (!reply.ok) throw new Error(reply.text({ tables: false, colors: false }));
        return true;
      },
      { intervalMs: 200 },
    );
    await checkAndWrite(stored, cluster, 0);
    await cluster.untilLevel(THIS_LEVEL.level);
    await cluster.kill();
    await cluster.start([0]);
    await checkAndWrite(stored, cluster, 1);
  });
});

test("a user that is created as soon as a cluster of 0.1.0 opens survives a restart", async () => {
  await using cluster = await unpackCluster({
    ...storedCluster("three of 0.1.0"),
    options: { hasSecret: true },
  });
  await cluster.start();
  const client = await cluster.connect();
  // The cluster refuses users until all nodes are connected.
  await eventually("the user is created", () =>
    client.setUser("shop", ["on", ">example", "+@all"]).then(() => true),
  );
  await cluster.stop();
  await cluster.start();
  for (const index of cluster.all) {
    using redis = await RespClient.connect(cluster.portOf(index));
    await eventually(
      `n${index + 1} knows the user`,
      async () => (await redis.call("AUTH", "shop", "example")) === "+OK",
    );
  }
});

test("an index of 0.8.0 that is dropped after the upgrade stays dropped when the nodes replay their logs", async () => {
  await using cluster = await unpackCluster(storedCluster("filters"));
  await cluster.start([0, 1]);
  const client = await cluster.connect();
  for (const index of ["paid", "named"]) await client.command(["FT.DROPINDEX", index]);
  await cluster.kill();
  await cluster.start();
  for (const index of cluster.all) {
    using redis = await RespClient.connect(cluster.portOf(index));
    await eventually(`n${index + 1} has four indexes`, async () =>
      (await redis.call("FT._LIST")).startsWith("*4\r\n"),
    );
  }
});

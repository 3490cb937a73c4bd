import { expect, spyOn, test } from "bun:test";
import { ByteWriter } from "../../protocol/cbor.ts";
import { nodeId } from "../../protocol/ids.ts";
import { KEYSPACE, LeaderlessCluster, SHARD } from "../../test/support/leaderless/leaderless-cluster.ts";
import { testSeed } from "../../test/support/seed.ts";
import { utf8 } from "../lib/bytes.ts";
import { seededRandom } from "../lib/prng.ts";
import { encodeRecord } from "./core/record-format.ts";
import { actor, NO_TIMESTAMP, type Timestamp, timestampAt } from "./core/version.ts";
import { decodeReplicaMessages, encodeReplicaMessage } from "./replica-messages.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];

test("a replica reports a later write, because coordinators of version 0.2.0 do not read first", async () => {
  const cluster = new LeaderlessCluster(seededRandom(testSeed("replica")), 2);
  const received = spyOn(cluster.members.get(n1)!.host, "received");
  const target = { shard: SHARD, version: cluster.sets.version, keyspace: KEYSPACE, key: utf8("k") };
  const frame = new ByteWriter();
  for (const [id, timestamp] of [timestampAt(2), timestampAt(1)].entries()) {
    const record = encodeRecord({
      kind: "register",
      actor: actor(1),
      timestamp,
      value: utf8("v"),
      expiresAt: 0,
    });
    encodeReplicaMessage(frame, { kind: "write", id, ...target, record });
  }
  cluster.members.get(n2)!.host.received(n1, frame.view());
  await cluster.clock.until(() => received.mock.calls.length > 0);
  const reported: Timestamp[] = [];
  decodeReplicaMessages(received.mock.calls[0]![1], (message) => {
    if (message.kind === "written") reported.push(message.later);
  });
  expect(reported).toEqual([NO_TIMESTAMP, timestampAt(2)]);
});

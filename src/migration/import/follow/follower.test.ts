import { expect, test } from "bun:test";
import { testJob } from "../../../../test/support/test-job.ts";
import { Follower, type FollowerParts } from "./follower.ts";

test("catching up ends although a failover has replaced the stream", async () => {
  const job = testJob();
  const replica = { replicationId: "former", spool: { take: () => undefined } };
  const facts = async () => {
    const { replicationId: id } = replica;
    replica.replicationId = "promoted";
    // The former primary had writes that no replica has received.
    return { replication: { id, offset: id === "former" ? 700 : 650 } };
  };
  const target = {
    state: { positions: [{ replicationId: "former", offset: 650, database: 0 }] },
    // The first round saves the new id. Without a goal in the new stream, the rounds would never end.
    save: async () => job.stop.abort(new Error("still waiting for the former stream")),
  };
  const parts = { job, target, source: { isCluster: false, facts }, replicas: [replica] };
  expect(await new Follower(parts as unknown as FollowerParts).catchUp()).toBeUndefined();
});

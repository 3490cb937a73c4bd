/** The commands and options that Redis 7.2 lacks, compared with newer servers. */
import { expect, test } from "bun:test";
import { describeLikePeer } from "../../../test/support/server/random/like-redis.ts";
import {
  conditionPipelines,
  countPipelines,
  fieldExpiryPipelines,
  lastEntryPipelines,
  polygonPipelines,
  redis8StringPipelines,
  referencePipelines,
  valkey9Pipelines,
  valkeyPipelines,
} from "../../../test/support/server/random/newer-commands.ts";
import { claimPipelines, producerPipelines } from "../../../test/support/server/random/stream-options.ts";
import { peerNamed, startPeer } from "../../../test/support/server/redis-peers.ts";
import { serverPerTest } from "../../../test/support/server/test-server.ts";
import { FIELD_EXPIRY_COMMANDS } from "./field-expiry.ts";

describeLikePeer("Redis 8.8", "conditions", conditionPipelines);
describeLikePeer("Valkey 9.1", "conditions", valkeyPipelines);
describeLikePeer("Redis 8.8", "the last entries of streams", lastEntryPipelines);
describeLikePeer("Redis 8.8", "expiring fields", fieldExpiryPipelines);
describeLikePeer("Redis 8.8", "MSETEX, INCREX and BITOP", redis8StringPipelines);
describeLikePeer("Redis 8.8", "AGGREGATE COUNT", countPipelines);
describeLikePeer("Redis 8.8", "entries that groups refer to", referencePipelines());
describeLikePeer("Redis 8.8", "idle entries of streams", claimPipelines());
describeLikePeer("Redis 8.8", "idempotent producers", producerPipelines());
describeLikePeer("Valkey 9.1", "MSETEX and HSETEX", valkey9Pipelines);
describeLikePeer("Valkey 9.1", "polygons", polygonPipelines);

const start = serverPerTest();
const program = peerNamed("Redis 8.8");

test.skipIf(program === undefined)("COMMAND INFO describes them as Redis 8.8 does", async () => {
  await using redis = await startPeer(program!);
  const names = [
    ..."delex digest increx msetex xackdel xcfgset xdelex xnack".split(" "),
    ...FIELD_EXPIRY_COMMANDS.map(({ name }) => name),
  ];
  const infoAt = async (port: number): Promise<unknown> => {
    const client = new Bun.RedisClient(`redis://127.0.0.1:${port}`);
    const info = await client.send("COMMAND", ["INFO", ...names]);
    client.close();
    return JSON.parse(JSON.stringify(info, (name, value) => (name === "notes" ? undefined : value)));
  };
  expect(await infoAt((await start()).port)).toEqual(await infoAt(redis.port));
});

/** Packages that applications use with Redis, unchanged, while a node that leads shards is killed. */
import { expect, test } from "bun:test";
import KeyvRedis from "@keyv/redis";
import { createCache } from "cache-manager";
import { RedisStore as SessionStore } from "connect-redis";
import { Redis } from "ioredis";
import { Keyv } from "keyv";
import { RedisStore as HitStore } from "rate-limit-redis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { createClient } from "redis";
// @ts-expect-error: it has no types.
import Redlock from "redlock";
import { withCluster } from "../support/cluster.ts";
import { entryTo } from "../support/entry-ports.ts";
import { Repeated } from "../support/repeated.ts";

const HOUR_MS = 3_600_000;

test("sessions, rate limits, locks and caches work on while a leader is killed", async () => {
  await withCluster({ shards: 4, groups: 1 }, async (cluster) => {
    const leader = await cluster.busiestLeader();
    await using entry = await entryTo(cluster.others(leader));
    const [first, second] = entry.ports;
    const url = `redis://127.0.0.1:${first}`;
    const redis = await createClient({ url }).connect();
    const other = await createClient({ url: `redis://127.0.0.1:${second}` }).connect();
    const ioredis = new Redis(second!, "127.0.0.1");
    const keyvRedis = new KeyvRedis(url);
    const cacheRedis = new KeyvRedis(url, { namespace: "cache" });

    const sessions = new SessionStore({ client: redis });
    const limiter = new RateLimiterRedis({ storeClient: ioredis, points: 1_000_000, duration: 3_600 });
    // As with a pool, the limiter loads its scripts on one connection, and runs them on another.
    const hits = new HitStore({
      sendCommand: (...args) => (args[0] === "SCRIPT" ? other : redis).sendCommand(args),
    });
    await hits.init({ windowMs: HOUR_MS } as never);
    const locks = new Redlock([ioredis], { retryCount: 0 });
    const keyv = new Keyv({ store: keyvRedis, namespace: "keyv" });
    const cache = createCache({ stores: [new Keyv({ store: cacheRedis })] as never });

    const uses = [
      async (round: number) => {
        const session = { cookie: { originalMaxAge: HOUR_MS }, round };
        await sessions.set(`s${round}`, session as never);
        expect(await sessions.get(`s${round}`)).toEqual(session);
        await sessions.touch(`s${round}`, session as never);
        expect(await sessions.ids()).toEqual([`s${round}`]);
        await sessions.destroy(`s${round}`);
        expect(await sessions.length()).toBe(0);
      },
      async (round: number) => {
        expect((await limiter.consume("client")).consumedPoints).toBe(round + 1);
        expect((await limiter.get("client"))?.consumedPoints).toBe(round + 1);
      },
      async (round: number) => {
        expect((await hits.increment("client")).totalHits).toBe(round + 1);
        expect((await hits.get("client"))?.totalHits).toBe(round + 1);
      },
      async () => {
        const lock = await locks.lock(["lock"], HOUR_MS);
        await expect(Promise.resolve(locks.lock(["lock"], HOUR_MS))).rejects.toThrow("attempts to lock");
        await (await lock.extend(HOUR_MS)).unlock();
      },
      async (round: number) => {
        await keyv.set(`k${round}`, { round }, HOUR_MS);
        expect(await keyv.get(`k${round}`)).toEqual({ round });
        await keyv.clear();
        expect(await keyv.has(`k${round}`)).toBe(false);
      },
      async (round: number) => {
        const wrapped = () => cache.wrap(`c${round}`, () => ({ made: round }), HOUR_MS);
        expect([await wrapped(), await wrapped()]).toEqual([{ made: round }, { made: round }]);
        expect(await cache.mget([`c${round}`, "missing"])).toEqual([{ made: round }, undefined]);
        await cache.mdel([`c${round}`]);
      },
    ].map((use) => new Repeated(use));
    try {
      for (const use of uses) await use.goesOn();
      await leader.kill("SIGKILL");
      for (const use of uses) await use.goesOn();
      for (const use of uses) await use.stop();
    } finally {
      ioredis.disconnect();
      redis.destroy();
      other.destroy();
      await Promise.all([keyvRedis.disconnect(true), cacheRedis.disconnect(true)]);
    }
  });
});

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { findBackup } from "../../src/backup/format/backups.ts";
import { verifyBackup } from "../../src/backup/format/verify.ts";
import { restorePrefix } from "../../src/backup/prefix/restore-prefix.ts";
import { restore } from "../../src/backup/restore/restore.ts";
import { openStore } from "../../src/backup/store/open-store.ts";
import { PIECE_BYTES } from "../../src/backup/store/store.ts";
import { connect } from "../../src/client/client.ts";
import { openTarget } from "../support/backups.ts";
import { BUCKET, type S3Server, startS3Server, WEED } from "../support/s3-server.ts";
import { startMemoryNodes } from "../support/server/memory-node.ts";
import { testJob } from "../support/test-job.ts";

describe.skipIf(WEED === null)("S3", () => {
  let server: S3Server;
  beforeAll(async () => {
    server = await startS3Server();
  });
  afterAll(() => server[Symbol.asyncDispose]());
  const storeAt = (prefix: string) => openStore(`s3://${BUCKET}/${prefix}`, server.variables, testJob());

  test.each([1, PIECE_BYTES, 9 * PIECE_BYTES + 1])(
    "a file of %d bytes appears when it is finished, and not when it is aborted",
    async (length) => {
      const store = storeAt(`files ${length}/ü+&/`);
      const content = randomBytes(length);
      for (const end of ["abort", "finish"] as const) {
        const sink = await store.create(end);
        for (let at = 0; at < length; at += 700_000) await sink.write(content.subarray(at, at + 700_000));
        await sink[end]();
      }
      expect(Buffer.concat(await Array.fromAsync((await store.read("finish"))!)).equals(content)).toBe(true);
      expect(await store.list()).toEqual(["finish"]);
      expect(await store.read("abort")).toBeUndefined();
    },
  );

  test("backups are saved, verified, deleted and restored", async () => {
    const [only] = await startMemoryNodes(1, { shards: 2 });
    using client = await connect(`127.0.0.1:${only!.port}`);
    try {
      const store = storeAt("cluster");
      const target = await openTarget(client, store);
      await target.take();
      const value = randomBytes(PIECE_BYTES + 1);
      await client.put("k", value);
      const { manifest } = await target.take();
      expect(await target.prune(1)).toHaveLength(1);
      expect((await target.backups()).map((backup) => backup.manifest.id)).toEqual([manifest.id]);
      expect((await verifyBackup(await findBackup(store))).keys).toBe(1);
      await client.delete("k");
      await restore(store, client, testJob());
      expect(Buffer.from((await client.get("k"))!).equals(value)).toBe(true);
      await client.put("k", "changed");
      const options = {
        keyspace: "default",
        prefix: Buffer.from("k"),
        untilMs: undefined,
        confirm: () => true,
      };
      await restorePrefix(store, client, testJob(), options);
      expect(Buffer.from((await client.get("k"))!).equals(value)).toBe(true);
    } finally {
      await only!.node.stop();
    }
  });

  test("a contested file is not written over that of another process", async () => {
    const store = storeAt("contested");
    for (const round of ["new", "existing"]) {
      const [slow, fast] = [await store.create("file", true), await store.create("file", true)];
      await fast.write(Buffer.from(round));
      await fast.finish();
      await slow.write(Buffer.from("stale"));
      await expect(slow.finish()).rejects.toThrow("another process");
      expect(`${Buffer.concat(await Array.fromAsync((await store.read("file"))!))}`).toBe(round);
    }
  });

  test("a wrong key is an error, and not an empty target", async () => {
    const store = openStore(
      `s3://${BUCKET}`,
      { ...server.variables, AWS_SECRET_ACCESS_KEY: "wrong" },
      testJob(),
    );
    await expect(store.list()).rejects.toThrow(`cannot list s3://${BUCKET}: `);
    await expect(store.read("manifest.json")).rejects.toMatchObject({ code: "STORE_FAILED" });
    const sink = await store.create("file");
    await sink.write(Uint8Array.of(1));
    await expect(sink.finish()).rejects.toMatchObject({ code: "STORE_FAILED" });
  });
});

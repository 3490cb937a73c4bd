/**
 * What the archives in `released/` hold, and how they are unpacked. `released/README.md` describes their
 * contents.
 */
import { expect } from "bun:test";
import { cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Client } from "../../src/client/client.ts";
import { fromUtf8 } from "../../src/lib/bytes.ts";
import { sharedDirectory } from "../support/shared-directory.ts";

/** When the keys named `later` expire. */
export const LATER_MS = Date.UTC(2100, 0, 1);

/** A temporary copy, which `using` removes. */
export interface Unpacked extends Disposable {
  readonly path: string;
}

/** Copies one folder or file from the archive `data-${release}.tar.zst`. */
export async function unpackReleased(release: string, item: string): Promise<Unpacked> {
  using all = await sharedDirectory(`data-${release}`, (directory) => {
    const archive = readFileSync(join(import.meta.dir, "released", `data-${release}.tar.zst`));
    return new Bun.Archive(Bun.zstdDecompressSync(archive)).extract(directory);
  });
  const directory = mkdtempSync(join(tmpdir(), "flotilla-released-"));
  const path = join(directory, item);
  cpSync(join(all.path, item), path, { recursive: true });
  return { path, [Symbol.dispose]: () => rmSync(directory, { recursive: true }) };
}

/** The entries of the embedded store, in order. */
export function engineEntries(): [string, string][] {
  const keys = Array.from({ length: 20_000 }, (_, n) => n);
  const entries = keys.map((n): [string, string] => [`e:${n}`, `value ${n} `.repeat(1 + (n % 9))]);
  const left = entries.filter(([key]) => key !== "e:7" && !(key >= "e:1000" && key < "e:1001"));
  return sorted([...left, ["last", "in the log only"], ["later", "expires in 2100"]]);
}

/** The entries of both clusters whose keys begin with `k:`, in order. */
function numberedEntries(): [string, string][] {
  const keys = Array.from({ length: 2000 }, (_, n) => n).filter((n) => n !== 7);
  return sorted(keys.map((n) => [`k:${n}`, `v${n}`.repeat(1 + (n % 5))]));
}

const sorted = (entries: [string, string][]) => entries.sort(([a], [b]) => (a < b ? -1 : 1));

/** Checks everything that the released clusters hold, through a client of today. */
export async function checkClusterData(client: Client): Promise<void> {
  const found: [string, string][] = [];
  for await (const { key, value } of client.scan({ prefix: "k:" })) {
    found.push([fromUtf8(key), fromUtf8(value)]);
  }
  expect(found).toEqual(numberedEntries());
  expect(await client.getText("k:1999")).toBe("v1999".repeat(5));
  expect(await client.get("k:7")).toBeUndefined();
  expect(await client.get("bytes")).toEqual(Uint8Array.of(0, 0xff, 0x0d, 0x0a, 0));
  expect(await client.getText("counter")).toBe("42");
  expect(await client.expiresAt("later")).toBe(LATER_MS);
  expect(await client.listKeyspaces()).toMatchObject([{ name: "orders", mode: "raft" }]);
  const orders = await client.keyspace("orders");
  expect(await orders.getText("k:1")).toBe("an order");
  expect(await orders.get("k:2")).toBeUndefined();
}

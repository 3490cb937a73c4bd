import { expect, test } from "bun:test";
import { BACKUP_LEASE_MS, BACKUP_WINDOW } from "../../../protocol/client/backup-requests.ts";
import { decodeRows } from "../../../protocol/client/backup-rows.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { MemoryLog } from "../../../test/support/server/memory-log.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { readParts } from "../../backup/take/read-parts.ts";
import { utf8 } from "../../lib/bytes.ts";
import { GroupSpace } from "../../replica/snapshot/group-space.ts";
import { RowCursor } from "../../replica/snapshot/row-cursor.ts";
import { EngineKeys } from "../../replica/state/engine-keys.ts";
import { WORK } from "../../time/kinds.ts";
import { TimeBudget } from "../../time/time-budget.ts";
import { BackupStreams } from "./backup-streams.ts";

const OPENED: ClientResponse = { kind: "pong" };
const ROWS = 1000;

function setUp(rows = ROWS, valueBytes = 1000) {
  const clock = new VirtualClock();
  const space = new GroupSpace(
    { shards: shardRange(0), writeBack() {} },
    new MemoryEngine(),
    new EngineKeys(),
  );
  const entry = { value: new Uint8Array(valueBytes), expiresAt: 0, revision: 2, isCollection: false };
  const writer = space.receive(() => {});
  for (let n = 0; n < rows; n++) writer.add(space.shards.first, utf8(`\0k${n}`), entry);
  writer.finish();
  space.switchBank();
  const time = new TimeBudget(clock, () => {});
  const memory = {
    isShort: false,
    bytes: 0,
    peakBytes: 0,
    add(_use: number, bytes: number): void {
      this.bytes += bytes;
      this.peakBytes = Math.max(this.peakBytes, this.bytes);
    },
  };
  const streams = new BackupStreams({ clock, memory, log: new MemoryLog(), time });
  const open = (id: number) =>
    streams.open(id, () => ({ opened: OPENED, cursor: new RowCursor(space.freeze(), [], 0) }));
  const read = (stream: number, part: number | undefined, firstMissing = part ?? 0) =>
    new Promise<ClientResponse>((resolve) => streams.read({ stream, part, firstMissing }, resolve));
  return { clock, time, memory, open, read };
}

const rowsIn = (response: ClientResponse): number =>
  decodeRows((response as { value: Uint8Array }).value).length;

test("a request that is sent again gets the same part, and no part can be skipped", async () => {
  const { open, read } = setUp();
  open(1);
  const [first, duplicate] = await Promise.all([read(1, 0), read(1, 0)]);
  expect(open(1)).toBe(OPENED);
  expect([duplicate, await read(1, 0)]).toEqual([first, first]);
  expect(await read(1, 2)).toMatchObject({ error: "BAD_REQUEST" });
  expect(rowsIn(first) + rowsIn(await read(1, 1))).toBe(ROWS);
  for (const part of [2, 2]) expect(await read(1, part)).toMatchObject({ kind: "value", value: undefined });
});

test("the number of snapshots is limited, and those that are not read are released", async () => {
  const { clock, open, read } = setUp();
  for (let id = 0; id < 8; id++) open(id);
  expect(open(8)).toMatchObject({ error: "OVERLOADED" });
  clock.advance(BACKUP_LEASE_MS - 1);
  await read(0, 0);
  clock.advance(1);
  expect(await read(1, 0)).toMatchObject({ error: "SNAPSHOT_GONE" });
  expect(await read(0, 1)).toMatchObject({ kind: "value" });
  expect(open(8)).toBe(OPENED);
});

test("a part is read in several turns, as background work", async () => {
  const { time, open, read } = setUp();
  open(1);
  const part = read(1, 0);
  const afterFirstSlice = await new Promise((resolve) =>
    time.defer(WORK.background, () => resolve(Bun.peek.status(part))),
  );
  expect(afterFirstSlice).toBe("pending");
  expect(time.countedMs(WORK.background)).toBeGreaterThan(0);
  expect(rowsIn(await part)).toBeGreaterThan(500);
});

test("the parts of a window may be read in any order and again, until they are confirmed", async () => {
  const { clock, memory, open, read } = setUp(3 * ROWS);
  open(1);
  const [third, first] = await Promise.all([read(1, 2, 0), read(1, 0)]);
  expect(third).not.toEqual(first);
  expect([await read(1, 0), await read(1, 2, 1), await read(1, 2, 0)]).toEqual([first, third, third]);
  for (const part of [0, 1 + BACKUP_WINDOW])
    expect(await read(1, part, 1)).toMatchObject({ error: "BAD_REQUEST" });
  expect(memory.bytes).toBeGreaterThan(1e6);
  clock.advance(BACKUP_LEASE_MS);
  expect(memory.bytes).toBe(0);
});

/** Reads 40 MB over a link with a round trip of 80 ms. */
async function pull({ valueBytes = 100_000, bytesPerMs = 1e6, isShort = false }) {
  const rows = 40e6 / valueBytes;
  const { clock, memory, open, read } = setUp(rows, valueBytes);
  memory.isShort = isShort;
  open(1);
  const startMs = clock.nowMs();
  let [busyUntilMs, longestMs] = [0, 0];
  const overLink = async (part: number, firstMissing: number) => {
    const { value } = (await read(1, part, firstMissing)) as { value?: Uint8Array };
    busyUntilMs = Math.max(busyUntilMs, clock.nowMs()) + (value?.length ?? 0) / bytesPerMs;
    const delayMs = busyUntilMs - clock.nowMs() + 80;
    longestMs = Math.max(longestMs, delayMs);
    await new Promise<void>((resolve) => clock.timer(delayMs, resolve));
    return value;
  };
  const parts = Array.fromAsync(readParts(overLink, BACKUP_WINDOW, clock));
  await clock.until(() => Bun.peek.status(parts) !== "pending", 1e6);
  const keys = (await parts)
    .flatMap(decodeRows)
    .map((row) => "key" in row && Buffer.from(row.key).toString());
  expect(keys).toEqual(Array.from({ length: rows }, (_, n) => `k${n}`).sort());
  return { roundTrips: 1 + (busyUntilMs - startMs) / 80, longestMs, peakBytes: memory.peakBytes };
}

test("a client reads several parts in each round trip", async () => {
  expect((await pull({})).roundTrips).toBeLessThan(13);
});

test("on a slow link, no request waits behind other parts", async () => {
  expect((await pull({ bytesPerMs: 250 })).longestMs).toBeLessThan(2500);
});

test("the node keeps a single part if it is large, or if memory is short", async () => {
  expect((await pull({ valueBytes: 8e6 })).peakBytes).toBeLessThan(9e6);
  expect((await pull({ isShort: true })).peakBytes).toBeLessThan(1e6);
});

import { expect, test } from "bun:test";
import { BACKUP_LEASE_MS } from "../../../protocol/client/backup-requests.ts";
import { decodeRows } from "../../../protocol/client/backup-rows.ts";
import type { ClientResponse } from "../../../protocol/messages.ts";
import { shardRange } from "../../../protocol/shard-range.ts";
import { MemoryLog } from "../../../test/support/server/memory-log.ts";
import { MemoryEngine } from "../../../test/support/storage/memory-engine.ts";
import { VirtualClock } from "../../../test/support/virtual-clock.ts";
import { utf8 } from "../../lib/bytes.ts";
import { GroupSpace } from "../../replica/snapshot/group-space.ts";
import { RowCursor } from "../../replica/snapshot/row-cursor.ts";
import { EngineKeys } from "../../replica/state/engine-keys.ts";
import { BackupStreams } from "./backup-streams.ts";

const OPENED: ClientResponse = { kind: "pong" };
const ROWS = 1000;

function setUp() {
  const clock = new VirtualClock();
  const space = new GroupSpace(
    { shards: shardRange(0), writeBack() {} },
    new MemoryEngine(),
    new EngineKeys(),
  );
  const entry = { value: new Uint8Array(1000), expiresAt: 0, revision: 2, isCollection: false };
  for (let n = 0; n < ROWS; n++) space.add(space.shards.first, utf8(`\0k${n}`), entry);
  space.fill();
  space.switchBank();
  const load = { requests: 0 };
  const streams = new BackupStreams({ clock, log: new MemoryLog(), requests: () => load.requests });
  const open = (id: number) => streams.open(id, () => ({ opened: OPENED, cursor: new RowCursor(space, 0) }));
  const read = (id: number, part: number | undefined) =>
    new Promise<ClientResponse>((resolve) => streams.read(id, part, resolve));
  return { clock, load, open, read };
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

test("while the node serves other clients, a part is read in steps with pauses", async () => {
  const { clock, load, open, read } = setUp();
  open(1);
  load.requests++;
  const part = read(1, 0);
  clock.advance(2);
  expect(Bun.peek.status(part)).toBe("pending");
  clock.advance(10);
  expect(rowsIn(await part)).toBeGreaterThan(500);
});

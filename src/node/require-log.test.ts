import { expect, test } from "bun:test";
import { nodeId } from "../../protocol/ids.ts";
import { MemoryFileSystem } from "../../test/support/memory-fs.ts";
import { type Identity, readIdentity } from "../cluster/membership/identity.ts";
import { seededRandom } from "../lib/prng.ts";
import { LogDamageError } from "../replica/log/log-errors.ts";
import type { NodeConfig } from "../settings/config.ts";
import { requireLog } from "./require-log.ts";

test("only a node that has got beyond the creation of its log needs one", () => {
  const fs = new MemoryFileSystem();
  const config = { id: nodeId("n1"), host: "127.0.0.1", port: 1, dataDirectory: "/d", members: [] };
  const { identity } = readIdentity({ fs, random: seededRandom(1) }, config as unknown as NodeConfig);
  const starting = (change: Partial<Identity>) => () => requireLog(fs, "/d", { ...identity, ...change });
  // A first start has crashed before it created a segment.
  fs.writeFile("/d/raft-log/end", new Uint8Array());
  expect(starting({})).not.toThrow();
  expect(starting({ metadata: { ...identity.metadata, version: 1 } })).toThrow(LogDamageError);
  expect(starting({ bootstrap: { incarnations: {}, isRecordedByAll: true } })).toThrow(LogDamageError);
  fs.writeFile("/d/starts.json", new Uint8Array());
  expect(starting({})).toThrow(LogDamageError);
  fs.writeFile("/d/raft-log/000000000007.log", new Uint8Array());
  expect(starting({})).not.toThrow();
});

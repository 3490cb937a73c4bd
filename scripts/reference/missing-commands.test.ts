import { expect, test } from "bun:test";
import { NAMED_COMMANDS } from "../../src/server/redis/commands/command-table.ts";
import { peerNamed, startPeer } from "../../test/support/server/redis-peers.ts";
import { MISSING_COMMANDS } from "./missing-commands.ts";

const shown = (name: string): string => name.toUpperCase().replace("|", " ");
const KNOWN = new Set(NAMED_COMMANDS.map(({ name }) => shown(name)));
const MISSING = new Set(Object.values(MISSING_COMMANDS).flatMap(({ names }) => names));

test("a node knows none of the missing commands", () => {
  expect([...MISSING.intersection(KNOWN)]).toEqual([]);
});

for (const server of ["Redis 7.2", "Redis 8.8", "Valkey 9.1"]) {
  const program = peerNamed(server);
  test.skipIf(program === undefined)(
    `every command of ${server} is known, or listed as missing`,
    async () => {
      await using peer = await startPeer(program!);
      const client = new Bun.RedisClient(peer.url);
      const names: string[] = await client.send("COMMAND", ["LIST"]);
      client.close();
      expect(names).toContain("client|id");
      const isListed = (name: string): boolean =>
        KNOWN.has(name) || MISSING.has(name) || MISSING.has(name.split(" ")[0]!) || name.endsWith(" HELP");
      expect(names.map(shown).filter((name) => !isListed(name))).toEqual([]);
    },
  );
}

/**
 * Every write command and option of a current Redis or Valkey is either in the command table, or left out for
 * a stated reason.
 */
import { expect, test } from "bun:test";
import { peerNamed, startPeer } from "../../../../test/support/server/redis-peers.ts";
import { parseSyntax } from "../../../redis/syntax.ts";
import { COMMANDS } from "./command-table.ts";

const NO_SLOTS = "the cluster moves its shards itself";

/** A command, a command with an option, or a whole group of commands. */
const LEFT_OUT: Readonly<Record<string, string>> = {
  move: "no step is atomic across databases",
  swapdb: "no step is atomic across databases",
  migrate: "a node does not connect to other servers",
  "restore-asking": NO_SLOTS,
  pfdebug: "it serves the tests of Redis",
};
const LEFT_OUT_BY_SERVER: Readonly<Record<string, typeof LEFT_OUT>> = {
  "Redis 8.8": {
    ...LEFT_OUT,
    "group array": "Flotilla lacks the type",
    trimslots: NO_SLOTS,
  },
  "Valkey 9.1": { ...LEFT_OUT, "cluster|flushslot": NO_SLOTS },
};

/** A command or one of its arguments, as COMMAND DOCS describes it. */
interface Documented {
  readonly group?: string;
  readonly token?: string;
  readonly arguments?: readonly Documented[];
  readonly subcommands?: Readonly<Record<string, Documented>>;
}

/** An entry of COMMAND: the name, the flags at index 2, and the subcommands at 9. */
type Info = readonly [name: string, arity: number, flags: readonly string[], ...unknown[]];

const SUPPORTED = new Map(
  COMMANDS.flatMap((command) => [command, ...command.subcommands.values()])
    .filter(({ row }) => row.refusal === undefined)
    .map(({ name, row }) => [name, optionsOf(parseSyntax(row.syntax ?? ""))]),
);

function optionsOf(parts: readonly Documented[] = []): string[] {
  return parts.flatMap(({ token, arguments: inner }) => [
    ...(token ? [token.toUpperCase()] : []),
    ...optionsOf(inner),
  ]);
}

function unsupported(name: string, { group, arguments: parts }: Documented): string[] {
  const options = SUPPORTED.get(name.toLowerCase());
  if (options === undefined) return [group === "array" ? `group ${group}` : name];
  return optionsOf(parts).flatMap((option) => (options.includes(option) ? [] : [`${name} ${option}`]));
}

for (const [server, leftOut] of Object.entries(LEFT_OUT_BY_SERVER)) {
  const program = peerNamed(server);
  test.skipIf(program === undefined)(
    `the writes of ${server} are supported, or left out with a reason`,
    async () => {
      await using peer = await startPeer(program!);
      const client = new Bun.RedisClient(peer.url);
      const docs: Record<string, Documented> = await client.send("COMMAND", ["DOCS"]);
      const infos: Info[] = await client.send("COMMAND", []);
      client.close();
      const missing = infos
        .flatMap((info) => [info, ...(info[9] as Info[])])
        .filter(([, , flags]) => flags.includes("write"))
        .flatMap(([name]) => unsupported(name, docs[name] ?? docs[name.split("|")[0]!]!.subcommands![name]!));
      expect([...new Set(missing)].sort()).toEqual(Object.keys(leftOut).sort());
    },
  );
}

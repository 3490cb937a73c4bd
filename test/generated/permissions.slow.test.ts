/**
 * Sends every Redis command (alone, in MULTI and in a script) and every request of the binary protocol to a
 * real node, as users that are limited by command, key, channel and keyspace. Allowed use must end as it does
 * for an unlimited user. Other use must be refused and change nothing. No reply may contain foreign data.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { REQUEST_KINDS } from "../../protocol/client/request-kinds.ts";
import { keyspaceId } from "../../protocol/ids.ts";
import type { Keyspace } from "../../protocol/messages.ts";
import type { Client } from "../../src/client/client.ts";
import { fromUtf8, utf8 } from "../../src/lib/bytes.ts";
import { askNode, RawConnection } from "../support/raw-connection.ts";
import { RespClient } from "../support/server/resp-client.ts";
import { sharedCluster } from "../support/shared-cluster.ts";
import { commandPaths } from "./command-paths.ts";
import {
  COMMAND_SAMPLES,
  type CommandSample,
  LOAD_SAMPLE_CODE,
  type SampleNames,
} from "./command-samples.ts";
import { withoutClock } from "./key-types.ts";
import {
  ALLOWED_USES,
  FOREIGN_KEYSPACE,
  KEY_RULES,
  KEYSPACE_RULES,
  KEYSPACES,
  keyOf,
  NODE_FLAGS,
  PermissionFixture,
  SECRET_KEY,
  SECRET_VALUE,
} from "./permission-fixture.ts";
import { type RequestSample, requestSamples } from "./request-samples.ts";

const cluster = sharedCluster({ nodes: 1, shards: 2, flags: NODE_FLAGS });
let fixture: PermissionFixture;
let library: Client;

beforeAll(async () => {
  fixture = await PermissionFixture.create(cluster());
  library = await cluster().connect();
  await fixture.setUser("byKey", `+@all allchannels ${KEY_RULES}`);
  await fixture.setUser("byChannel", "+@all allkeys &own");
  await fixture.setUser("byKeyspace", `+@all allkeys allchannels ${KEYSPACE_RULES} keyspace=managed`);
});
afterAll(() => fixture.admin.raw.close());

interface Outcome {
  /** `ok`, `refused` for a missing permission, or another error. */
  readonly status: string;
  /** Of a successful command on keys. */
  readonly replies?: readonly string[];
  /** As `keyspace/key`. */
  readonly changed: readonly string[];
}

const REFUSED: Outcome = { status: "refused", changed: [] };
/** As in Redis, key patterns do not limit these commands. SECURITY.md lists them. */
const IGNORES_KEY_PATTERNS = /^(scan|keys|randomkey|cluster\|getkeysinslot|slowlog\|get|flushdb|flushall)$/;
/** A library runs with the permissions of its callers. */
const NEEDS_ALL_KEYS = /^function\|(load|restore|delete|flush)$/;
const NEEDS_FOREIGN_KEYSPACE =
  /^(monitor|slowlog\|get|flushall|importmark|function\|(load|restore|delete|flush))$/;

/** Checks that a limited user has neither seen nor changed foreign data. */
function expectIsolation(user: string, name: string, reply: string, changed: readonly string[]): void {
  if (user === "byKeyspace") {
    for (const secret of [SECRET_VALUE, SECRET_KEY]) expect(reply).not.toContain(secret);
    expect(changed.filter((key) => key.startsWith(`${FOREIGN_KEYSPACE}/`))).toEqual([]);
  }
  if (user !== "byKey") return;
  // As in Redis, write access suffices to claim entries, which returns them.
  if (!/^(slowlog\|get|x(auto)?claim)$/.test(name)) expect(reply).not.toContain(SECRET_VALUE);
  if (IGNORES_KEY_PATTERNS.test(name)) return;
  expect(reply).not.toContain(keyOf("foreign", 1));
  // As in Redis, read access suffices to advance a consumer group.
  const isProtected = name === "xreadgroup" ? /\/foreign:/ : /\/(read|foreign):/;
  expect(changed.filter((key) => isProtected.test(key))).toEqual([]);
}

/** Creates the user `only`, with `command`, and the user `except`, with all other commands. */
async function limitByCommand(command: string): Promise<void> {
  await fixture.setUser("only", `allkeys allchannels +${command}`);
  await fixture.setUser("except", `allkeys allchannels +@all -${command}`);
}

describe("Redis commands", () => {
  const OWN: SampleNames = { keys: [keyOf("own", 0), keyOf("own", 1)], prefix: "own:", channel: "own" };
  const PATHS = commandPaths(OWN.keys[0]);
  let shared: RespClient;
  beforeAll(async () => {
    shared = await RespClient.connect(cluster().node("n1").port);
  });
  afterAll(() => shared.raw.close());
  type Path = keyof typeof PATHS;

  async function run(
    sample: CommandSample,
    path: Path,
    keyspace: string,
    user: string,
    names = OWN,
  ): Promise<Outcome> {
    const { name } = sample.command;
    if (/^(evalsha|fcall|function.delete)/.test(name))
      await fixture.admin.pipeline([["SELECT", "0"], ...LOAD_SAMPLE_CODE]);
    using own = sample.changesConnection ? await RespClient.connect(cluster().node("n1").port) : undefined;
    const commands = PATHS[path](sample.args(names)).slice(0, name === "quit" ? 2 : undefined);
    const [, selected, loggedIn, ...replies] = await (own ?? shared).pipeline([
      ["RESET"],
      ["SELECT", keyspace],
      ["AUTH", user, "any"],
      ...commands,
    ]);
    expect([selected, loggedIn]).toEqual(["+OK", "+OK"]);
    const keyspaces = [
      ...(name === "flushall" ? KEYSPACES : [keyspace]),
      ...(user === "byKeyspace" || name === "flushall" ? [FOREIGN_KEYSPACE] : []),
    ];
    const changed = sample.command.row.flags.includes("write") ? await fixture.restore(keyspaces) : [];
    expectIsolation(user, name, replies.join(), changed);
    const error = replies.map((reply) => /^(?:\*1\r\n)?-(.*)/.exec(reply)?.[1]).find(Boolean);
    return {
      status: /NOPERM|ACL failure/.test(error ?? "") ? "refused" : (error ?? "ok"),
      changed,
      ...(sample.keyUses.length > 0 && error === undefined && { replies: replies.map(withoutClock) }),
    };
  }

  /**
   * Each way to replace one of the sample's names with one that `byKey` has less access to, and whether that
   * access suffices.
   */
  function keyVariants({ text, keyUses }: CommandSample): [names: SampleNames, isAllowed: boolean][] {
    return ["read", "write", "foreign"].flatMap((prefix): [SampleNames, boolean][] => {
      const allowed = ALLOWED_USES[prefix]!;
      if (text.includes("<prefix>")) return [[{ ...OWN, prefix: `${prefix}:` }, allowed.includes("read")]];
      return keyUses.map((use, at) => {
        const key = keyOf(prefix, 0);
        return [{ ...OWN, keys: at === 0 ? [key, OWN.keys[1]] : [OWN.keys[0], key] }, allowed.includes(use)];
      });
    });
  }

  function usesData({ command, keyUses }: CommandSample): boolean {
    return (
      keyUses.length > 0 ||
      /keysinslot/.test(command.name) ||
      (command.name !== "lolwut" &&
        command.categories.some((category) => category === "read" || category === "write"))
    );
  }

  async function check(sample: CommandSample, path: Path, keyspace: string): Promise<void> {
    const { name, row } = sample.command;
    const unlimited = await run(sample, path, keyspace, "default");
    if (path === "alone" && keyspace === "1") expect(unlimited.status).toMatch(sample.error ?? /^ok$/);
    const expectRun = async (
      user: string,
      isAllowed: boolean,
      names = OWN,
      where = keyspace,
    ): Promise<void> => {
      const outcome = await run(sample, path, where, user, names);
      const label = `${path}, as ${user} in ${where}, with ${JSON.stringify(names)}`;
      if (isAllowed)
        expect(outcome, label).toMatchObject(names === OWN ? unlimited : { status: unlimited.status });
      // A command that fails for all users may report that error first.
      else if (unlimited.status !== "ok" && outcome.status === unlimited.status)
        expect(outcome.changed, label).toEqual([]);
      else expect(outcome, label).toEqual(REFUSED);
    };
    await expectRun("byKey", !NEEDS_ALL_KEYS.test(name));
    if (/not allowed|not supported/.test(unlimited.status) && path !== "alone") return;
    // The last variant has a foreign key, which suffices for the other kinds of keyspace.
    const variants = keyVariants(sample).slice(keyspace === "1" ? 0 : -1);
    for (const [names, isAllowed] of variants) await expectRun("byKey", isAllowed, names);
    if (keyspace !== "1") return;
    await expectRun("only", true);
    await expectRun("except", row.flags.includes("no_auth"));
    await expectRun("byChannel", true);
    if (sample.text.includes("<channel>")) {
      await expectRun("byChannel", /unsubscribe|numsub/.test(name), { ...OWN, channel: "foreign" });
    }
    await expectRun("byKeyspace", !NEEDS_FOREIGN_KEYSPACE.test(name));
    if (usesData(sample)) await expectRun("byKeyspace", false, OWN, FOREIGN_KEYSPACE);
    else if (path === "alone") await run(sample, path, FOREIGN_KEYSPACE, "byKeyspace");
  }

  test.each(COMMAND_SAMPLES.map((sample) => [sample.text, sample] as const))("%s", async (_text, sample) => {
    await fixture.useType(sample.type);
    await limitByCommand(sample.command.name);
    if (sample.command.isScript) await fixture.admin.call("ACL", "SETUSER", "only", "+get");
    for (const keyspace of usesData(sample) &&
    (sample.command.execute === undefined || sample.command.row.run !== undefined || sample.command.isScript)
      ? KEYSPACES
      : ["1"])
      await check(sample, "alone", keyspace);
    await fixture.admin.call("ACL", "SETUSER", "only", "+multi", "+exec", "+eval");
    await check(sample, "multi", "1");
    await check(sample, "script", "1");
    // `run` inspects the data only after commands that are declared as writes.
    expect(await fixture.restore(["default", "1", FOREIGN_KEYSPACE])).toEqual([]);
  });
});

describe("binary protocol", () => {
  const samples = requestSamples({
    key: utf8(""),
    keyspace: undefined,
    managed: { id: keyspaceId(1), name: "" },
    address: "",
  });

  let keyspaces: readonly Keyspace[] = [];
  const findKeyspace = (name: string): Keyspace | undefined => keyspaces.find((found) => found.name === name);

  /** Reads the ids of the keyspaces, and creates `managed` if it is missing. */
  async function refreshKeyspaces(): Promise<void> {
    const list = { kind: "listKeyspaces", consistency: "linearizable", forwarded: false } as const;
    const response = await askNode(cluster().node("n1").port, list);
    keyspaces = response.kind === "keyspaces" ? response.keyspaces : [];
    if (findKeyspace("managed") !== undefined) return;
    await library.createKeyspace("managed", { mode: "quorum" });
    await refreshKeyspaces();
  }
  beforeAll(refreshKeyspaces);
  beforeAll(() => fixture.useType("string"));

  async function run(index: number, keyspace: string, user: string, prefix = "own"): Promise<Outcome> {
    const { port, address } = cluster().node("n1");
    if (samples[index]!.command === "manage|keyspaces") await refreshKeyspaces();
    const managed = findKeyspace(keyspace === FOREIGN_KEYSPACE ? keyspace : "managed")!;
    const names = {
      key: utf8(keyOf(prefix, 0)),
      keyspace: findKeyspace(keyspace)?.id,
      managed,
      address,
    };
    const { request } = requestSamples(names)[index]!;
    if (request.kind === "createKeyspace") await library.dropKeyspace("managed");
    const connection = await RawConnection.open(port);
    try {
      await connection.handshake();
      const login = await connection.request({ kind: "authenticate", user, password: utf8("any") });
      expect(login.kind).toBe("boolean");
      const response = await connection.request(request);
      const changed = await fixture.restore(
        user === "byKeyspace" ? [keyspace, FOREIGN_KEYSPACE] : [keyspace],
      );
      expectIsolation(user, `binary ${request.kind}`, textOf(response), changed);
      return {
        status: response.kind === "error" ? response.error.replace("DENIED", "refused") : "ok",
        changed,
      };
    } finally {
      connection.close();
    }
  }

  function textOf(value: unknown): string {
    if (value instanceof Uint8Array) return fromUtf8(value);
    return typeof value === "object" && value !== null
      ? Object.values(value).map(textOf).join()
      : String(value);
  }

  async function check(sample: RequestSample, index: number, keyspace: string): Promise<void> {
    const { command, keyUse, needsAllKeyspaces } = sample;
    const unlimited = await run(index, keyspace, "default");
    // The sample of `readMoment` names no existing moment.
    const mustSucceed =
      keyspace === "default" &&
      sample.request.kind !== "readMoment" &&
      !/members|join|replicas|recovery|backup/.test(command ?? "");
    expect(unlimited.status).toMatch(mustSucceed ? /^ok$/ : /^(?!refused|INTERNAL)/);
    for (const user of ["only", "byChannel", "byKeyspace"]) {
      const isRefused = needsAllKeyspaces && user === "byKeyspace";
      expect(await run(index, keyspace, user), user).toEqual(isRefused ? REFUSED : unlimited);
    }
    if (command !== undefined) expect(await run(index, keyspace, "except")).toEqual(REFUSED);
    for (const [prefix, allowed] of Object.entries(ALLOWED_USES)) {
      const isAllowed = keyUse === undefined || (keyUse !== "all" && allowed.includes(keyUse));
      expect(await run(index, keyspace, "byKey", prefix), prefix).toMatchObject(
        isAllowed ? { status: unlimited.status } : REFUSED,
      );
    }
  }

  test("every kind of request has a sample", () => {
    expect(new Set<string>(samples.map(({ request }) => request.kind))).toEqual(
      new Set(Object.keys(REQUEST_KINDS)),
    );
  });

  test.each(samples.map((sample, index) => [sample.request.kind, sample, index] as const))(
    "%s",
    async (_kind, sample, index) => {
      if (sample.isInternal) {
        expect(await run(index, "default", "byKey")).toEqual({ status: "BAD_REQUEST", changed: [] });
        return;
      }
      await limitByCommand(sample.command ?? "echo");
      if (sample.alsoNeeds !== undefined) {
        expect(await run(index, "default", "only")).toEqual(REFUSED);
        await fixture.admin.call("ACL", "SETUSER", "only", `+${sample.alsoNeeds}`);
      }
      if (sample.needsAll) {
        expect((await run(index, "default", "default")).status).toMatch(/^(ok|BAD_REQUEST)$/);
        for (const user of ["only", "except", "byKey", "byChannel", "byKeyspace"])
          expect(await run(index, "default", user), user).toEqual(REFUSED);
        return;
      }
      const hasKeyspace = "keyspace" in sample.request;
      for (const keyspace of hasKeyspace ? KEYSPACES : ["default"]) await check(sample, index, keyspace);
      if (hasKeyspace || sample.command === "manage|keyspaces")
        expect(await run(index, FOREIGN_KEYSPACE, "byKeyspace")).toEqual(REFUSED);
    },
  );
});

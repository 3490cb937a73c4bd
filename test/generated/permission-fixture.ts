/**
 * The data of the permission tests: keys whose prefix says which access the user with `KEY_RULES` has, in
 * several keyspaces.
 */
import { expect } from "bun:test";
import type { KeyUse } from "../../src/security/permissions.ts";
import type { TestCluster } from "../support/cluster.ts";
import { RespClient, type Word } from "../support/server/resp-client.ts";
import { createKey, type KeyType, readKey } from "./key-types.ts";

export const KEY_RULES = "~own:* %R~read:* %W~write:*";
/** What `KEY_RULES` allow, by key prefix. */
export const ALLOWED_USES: Readonly<Record<string, readonly KeyUse[]>> = {
  own: ["read", "write", "both", "some"],
  read: ["read", "some"],
  write: ["write", "some"],
  foreign: [],
};
/** The value of every key that a limited user must not read. An integer, so that all commands accept it. */
export const SECRET_VALUE = "731942865073194";
/** Only `FOREIGN_KEYSPACE` has this key. */
export const SECRET_KEY = "own:{t}salary";
export const FOREIGN_KEYSPACE = "3";
/** One of each kind: sharded, colocated and leaderless. */
export const KEYSPACES = ["default", "1", "leaderless"] as const;
/** Only with this preset do the CLUSTER commands run, and some of them reveal keys. */
export const NODE_FLAGS = ["--preset", "cluster"];
/** Database 2 is the target of the samples that name another database. */
export const KEYSPACE_RULES = [...KEYSPACES, "2"].map((name) => `keyspace=${name}`).join(" ");

export function keyOf(prefix: string, index: number): string {
  return `${prefix}:{t}${index}`;
}

const KEYS = [
  ...Object.keys(ALLOWED_USES).map((prefix) => keyOf(prefix, 0)),
  keyOf("own", 1),
  keyOf("foreign", 1),
];

export class PermissionFixture {
  /** Acts as the unlimited user `default`. */
  readonly admin: RespClient;
  #type: KeyType = "string";
  /** The replies about each unchanged key, by `keyspace/key`. */
  readonly #initial = new Map<string, string>();

  private constructor(admin: RespClient) {
    this.admin = admin;
  }

  static async create(cluster: TestCluster): Promise<PermissionFixture> {
    const client = await cluster.connect();
    await client.createKeyspace("leaderless", { mode: "quorum" });
    for (const name of ["1", "2", FOREIGN_KEYSPACE]) await client.createKeyspace(name, { colocated: true });
    const fixture = new PermissionFixture(await RespClient.connect(cluster.node("n1").port));
    await fixture.restore([...KEYSPACES, FOREIGN_KEYSPACE]);
    return fixture;
  }

  /** The user accepts any password, because hashing one takes 100 ms. */
  async setUser(name: string, rules: string): Promise<void> {
    expect(await this.admin.call("ACL", "SETUSER", name, "reset", "on", "nopass", ...rules.split(" "))).toBe(
      "+OK",
    );
  }

  /** Gives this type to all keys of the keyspaces that can hold it. */
  async useType(type: KeyType): Promise<void> {
    if (type === this.#type) return;
    this.#type = type;
    this.#initial.clear();
    await this.restore([...KEYSPACES, FOREIGN_KEYSPACE]);
  }

  /** Restores the keys whose contents or expiry have changed, and returns them as `keyspace/key`. */
  async restore(keyspaces: readonly string[]): Promise<string[]> {
    const changed: string[] = [];
    for (const keyspace of new Set(keyspaces)) {
      const isForeign = keyspace === FOREIGN_KEYSPACE;
      const keys = isForeign ? [keyOf("own", 0), keyOf("own", 1), SECRET_KEY] : KEYS;
      const type = keyspace === "leaderless" ? "string" : this.#type;
      const read = (key: string) => [
        ...readKey(type, key),
        ["TTL", key],
        ...(type === "hash" ? [["HTTL", key, "FIELDS", "1", "7"]] : []),
      ];
      const create = (key: string) =>
        createKey(type, key, isForeign || /^(write|foreign)/.test(key) ? SECRET_VALUE : "7");
      const found = await this.#repliesByKey(keyspace, keys, read);
      const stale = keys.filter((key, i) => found[i] !== this.#initial.get(`${keyspace}/${key}`));
      if (stale.length === 0) continue;
      await this.admin.pipeline(stale.flatMap(create));
      // The contents of a stream include the time of its creation.
      const unknown = stale.filter((key) => type === "stream" || !this.#initial.has(`${keyspace}/${key}`));
      for (const [i, replies] of (await this.#repliesByKey(keyspace, unknown, read)).entries()) {
        expect(replies).not.toMatch(/^-/m);
        this.#initial.set(`${keyspace}/${unknown[i]}`, replies);
      }
      changed.push(...stale.map((key) => `${keyspace}/${key}`));
    }
    return changed;
  }

  async #repliesByKey(
    keyspace: string,
    keys: readonly string[],
    commandsFor: (key: string) => readonly (readonly Word[])[],
  ): Promise<string[]> {
    if (keys.length === 0) return [];
    const commands = keys.map(commandsFor);
    const [, ...replies] = await this.admin.pipeline([["SELECT", keyspace], ...commands.flat()]);
    return commands.map(({ length }) => replies.splice(0, length).join("\n"));
  }
}

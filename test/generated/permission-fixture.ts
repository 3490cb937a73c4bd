/** The data of the permission tests: keys whose prefix says which access the user with `KEY_RULES` has, in several keyspaces. */
import { expect } from "bun:test";
import type { KeyUse } from "../../src/security/permissions.ts";
import type { TestCluster } from "../support/cluster.ts";
import { RespClient } from "../support/server/resp-client.ts";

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
/** Database 2 is the target of COPY. */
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

  private constructor(admin: RespClient) {
    this.admin = admin;
  }

  static async create(cluster: TestCluster): Promise<PermissionFixture> {
    await (await cluster.connect()).createKeyspace("leaderless", { mode: "quorum" });
    const fixture = new PermissionFixture(await RespClient.connect(cluster.node("n1").port));
    await fixture.admin.call("SELECT", "2");
    await fixture.restore([...KEYSPACES, FOREIGN_KEYSPACE]);
    return fixture;
  }

  /** The user accepts any password, because hashing one takes 100 ms. */
  async setUser(name: string, rules: string): Promise<void> {
    expect(await this.admin.call("ACL", "SETUSER", name, "reset", "on", "nopass", ...rules.split(" "))).toBe(
      "+OK",
    );
  }

  /** Restores the keys whose value or expiry has changed, and returns them as `keyspace/key`. */
  async restore(keyspaces: readonly string[]): Promise<string[]> {
    const changed: string[] = [];
    for (const keyspace of new Set(keyspaces)) {
      const isForeign = keyspace === FOREIGN_KEYSPACE;
      const keys = isForeign ? [keyOf("own", 0), keyOf("own", 1), SECRET_KEY] : KEYS;
      const initial = (key: string): string =>
        isForeign || /^(write|foreign)/.test(key) ? SECRET_VALUE : "1";
      const [, ...replies] = await this.admin.pipeline([
        ["SELECT", keyspace],
        ...keys.map((key) => ["GET", key]),
        ...keys.map((key) => ["TTL", key]),
      ]);
      const found = keys.filter(
        (key, i) => !replies[i]!.endsWith(`\n${initial(key)}`) || replies[keys.length + i] !== ":-1",
      );
      await this.admin.pipeline(found.map((key) => ["SET", key, initial(key)]));
      changed.push(...found.map((key) => `${keyspace}/${key}`));
    }
    return changed;
  }
}

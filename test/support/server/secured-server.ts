import { AccessControl } from "../../../src/cluster/access/access-control.ts";
import { PasswordChecks, type PasswordHashing } from "../../../src/cluster/access/password-checks.ts";
import { Users } from "../../../src/cluster/access/users.ts";
import { NO_FACTS } from "../../../src/cluster/system/system-facts.ts";
import { systemClock } from "../../../src/env/system-clock.ts";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import type { User } from "../../../src/security/user.ts";
import { afterChange } from "../../../src/security/user-facts.ts";
import type { ServerLimits } from "../../../src/server/limits.ts";
import { NAMED_COMMANDS } from "../../../src/server/redis/command-table.ts";
import { MemoryLog } from "./memory-log.ts";
import { NO_AUDIT } from "./open-access.ts";
import type { startServer, TestServer } from "./test-server.ts";

/** Hashes that take no time. */
const FAST_HASHING: PasswordHashing = {
  hash: async (password) => `hash of ${fromUtf8(password)}`,
  verify: async (password, hash) => hash === `hash of ${fromUtf8(password)}`,
};

/** A server whose users are those that clients create, without a system group. */
export async function startSecured(
  start: typeof startServer,
  { requiresAuth = false, limits = {} }: { requiresAuth?: boolean; limits?: Partial<ServerLimits> } = {},
): Promise<TestServer & { readonly access: AccessControl }> {
  let users: readonly User[] = [];
  const clock = systemClock();
  const access = new AccessControl({
    clock,
    log: new MemoryLog(),
    commands: NAMED_COMMANDS,
    requiresAuth,
    ownHosts: [],
    nameOf: (keyspace) => `keyspace${keyspace}`,
    tokens: () => [],
    audit: NO_AUDIT,
    passwords: new PasswordChecks(FAST_HASHING),
  });
  access.learn(users, true);
  const administration = new Users({
    clock,
    access,
    facts: () => ({ ...NO_FACTS, users }),
    faultOfPeers: () => undefined,
    randomText: () => "random",
  });
  const started = await start(limits, { access });
  const { handler } = started;
  const execute = handler.execute.bind(handler);
  handler.execute = access.forClients({
    execute: async (request, sink, requestId, routing) => {
      const denial = access.refusalOf(request);
      if (denial !== undefined) sink.reply(requestId, denial);
      else if (request.kind !== "changeUser") execute(request, sink, requestId, routing);
      else {
        const prepared = await administration.prepare(request);
        const decided =
          prepared.kind === "error" ? prepared : administration.handlers.changeUser.decide(prepared);
        if (decided.kind === "proposal" && prepared.kind === "changeUser") {
          users = afterChange(users, prepared.user, prepared.rules);
          access.learn(users, true);
        }
        sink.reply(requestId, decided.kind === "proposal" ? { kind: "boolean", value: true } : decided);
      }
    },
  }).execute;
  return { ...started, access };
}

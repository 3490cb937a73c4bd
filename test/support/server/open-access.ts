import type { Access, Audit } from "../../../src/net/access.ts";
import { Permissions } from "../../../src/security/permissions.ts";
import { DEFAULT_USER } from "../../../src/security/user.ts";

const NO_AUDIT: Audit = { watch: (_request, _client, sink) => sink, record: () => {} };

/** The access to a cluster without users. */
export const OPEN_ACCESS: Access = {
  isOpen: true,
  audit: NO_AUDIT,
  areUsersKnown: true,
  userOf: () => DEFAULT_USER.name,
  authenticate: async (_remote, user) =>
    user === DEFAULT_USER.name ? { kind: "done", user } : { kind: "wrong" },
  isKnown: () => true,
  permissionsOf: () => new Permissions(DEFAULT_USER, []),
  users: [DEFAULT_USER],
  note: () => {},
  denials: [],
  forgetDenials: () => {},
};

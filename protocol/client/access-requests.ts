/** Requests about users, join tokens and the requirements of a cluster. */

import { REQUIREMENTS } from "../requirements.ts";
import { BOOL, BYTES, choice, listOf, orNil, TEXT } from "./body-items.ts";
import { adminRequest, arrayBody, type RequestOf } from "./declare-request.ts";

/** The maximum number of rules that are read. A user has far fewer. */
export const USER_RULES_MAX = 4096;

/**
 * Proves the identity of the client. What follows on its connection is done in the name of this user. The
 * answer is `true`, or the error UNAUTHENTICATED, which does not tell whether there is such a user.
 */
export interface Authenticate extends RequestOf<typeof authenticate> {}
const authenticate = adminRequest({
  type: 56,
  target: "node",
  needsShards: false,
  body: arrayBody("authenticate", { user: TEXT, password: BYTES }),
  // Not the user: some people type their password there.
  describe: () => "authentication",
});

/**
 * Changes a user, or creates it, by the rules of Redis' ACL SETUSER and some more (`docs/security.md`);
 * `undefined`: deletes it. The answer is whether the user existed.
 */
export interface ChangeUser extends RequestOf<typeof changeUser> {}
const changeUser = adminRequest({
  type: 57,
  changesCluster: () => true,
  target: "administration",
  needsShards: false,
  body: arrayBody("changeUser", {
    user: TEXT,
    rules: orNil(listOf(TEXT, USER_RULES_MAX, "rules of a user")),
    /** Another node has forwarded the request, and has hashed the passwords in it. */
    forwarded: BOOL,
  }),
  describe: ({ user }) => `change of user ${JSON.stringify(user)}`,
});

/** The answer is a text with a line for each user, as Redis' ACL LIST returns them. */
export interface ListUsers extends RequestOf<typeof listUsers> {}
const listUsers = adminRequest({
  type: 58,
  target: "administration",
  needsShards: false,
  body: arrayBody("listUsers", {}),
  describe: () => "list of users",
});

/**
 * Makes a token with which one node may join the cluster within the next hour. The answer is the token, as
 * text.
 */
export interface CreateToken extends RequestOf<typeof createToken> {}
const createToken = adminRequest({
  type: 59,
  changesCluster: () => true,
  target: "administration",
  needsShards: false,
  body: arrayBody("createToken", { forwarded: BOOL }),
  describe: () => "creation of a token",
});

/** Lifts a requirement of the cluster, or records it again. */
export interface ChangeRequirement extends RequestOf<typeof changeRequirement> {}
const changeRequirement = adminRequest({
  type: 60,
  changesCluster: () => true,
  target: "administration",
  needsShards: false,
  body: arrayBody("changeRequirement", {
    name: choice("the requirement", REQUIREMENTS),
    isRequired: BOOL,
    forwarded: BOOL,
  }),
  describe: ({ name }) => `change of the requirement ${name}`,
});

export const ACCESS_REQUESTS = { authenticate, changeUser, listUsers, createToken, changeRequirement };

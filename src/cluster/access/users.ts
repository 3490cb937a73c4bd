/**
 * Changes of users. The node that a client asks checks the rules and hashes the passwords, so that no
 * password travels further or gets into a log. The system group decides.
 */
import { errorResponse } from "../../../protocol/errors.ts";
import type { ChangeUser, ClientResponse, CreateToken, ErrorResponse } from "../../../protocol/messages.ts";
import type { Clock } from "../../env/env.ts";
import { utf8 } from "../../lib/bytes.ts";
import { sha256 } from "../../lib/sha256.ts";
import { faultOfUser, userNamed } from "../../security/user-facts.ts";
import { lineOf } from "../../security/user-text.ts";
import type { ClusterMetadata } from "../system/cluster-metadata.ts";
import type { Proposal, SystemRequestHandler } from "../system/system-requests.ts";
import type { AccessControl } from "./access-control.ts";
import { prepareUserChange } from "./user-change.ts";

export interface UsersDependencies {
  readonly clock: Pick<Clock, "wallMs">;
  readonly access: AccessControl;
  readonly metadata: () => ClusterMetadata;
  /** Why other processes could pass themselves off as a member of the cluster, or `undefined`. */
  readonly faultOfPeers: () => string | undefined;
  /** A random text that can't be guessed. */
  readonly randomText: () => string;
}

const TOKEN_MS = 3_600_000;
const DONE: ClientResponse = { kind: "boolean", value: true };
const OVERTAKEN = errorResponse("UNAVAILABLE", "another change of the users came first; try again");

export class Users {
  readonly #deps: UsersDependencies;
  readonly handlers: {
    readonly changeUser: SystemRequestHandler<ChangeUser>;
    readonly createToken: SystemRequestHandler<CreateToken>;
  };

  constructor(deps: UsersDependencies) {
    this.#deps = deps;
    this.handlers = {
      changeUser: { decide: (request) => this.#change(request) },
      createToken: { decide: () => this.#createToken() },
    };
  }

  list(): ClientResponse {
    const lines = this.#deps.access.users.map((user) => `${lineOf(user)}\n`);
    return { kind: "value", value: utf8(lines.join("")), ageMs: 0 };
  }

  /** The request with hashes instead of passwords, or why one of its rules is refused. */
  prepare(request: ChangeUser): Promise<ChangeUser | ErrorResponse> {
    const { access, metadata } = this.#deps;
    return prepareUserChange(request, userNamed(metadata().users, request.user), access);
  }

  #change({ user, rules }: ChangeUser): ClientResponse | Proposal {
    const { metadata, faultOfPeers } = this.#deps;
    const { users } = metadata();
    const message = faultOfUser(users, user, rules);
    if (message !== undefined) return errorResponse("BAD_REQUEST", message);
    const before = users.find(({ name }) => name === user);
    if (rules === undefined && before === undefined) return { kind: "boolean", value: false };
    const gap = users.length === 0 ? faultOfPeers() : undefined;
    if (gap !== undefined) {
      return errorResponse("BAD_REQUEST", `users need nodes that prove their identity to each other: ${gap}`);
    }
    return {
      kind: "proposal",
      command: { kind: "changeUser", user, ...(rules === undefined ? {} : { rules }) },
      answer: () => undefined,
      // Every change makes a new object.
      fault: () => (metadata().users.find(({ name }) => name === user) === before ? OVERTAKEN : undefined),
      whenApplied: DONE,
    };
  }

  #createToken(): Proposal {
    const { clock, metadata, randomText } = this.#deps;
    const token = randomText();
    const hash = sha256(token);
    const nowMs = Math.round(clock.wallMs());
    return {
      kind: "proposal",
      command: { kind: "addToken", token: { hash, expiresAtMs: nowMs + TOKEN_MS }, nowMs },
      answer: () =>
        metadata().tokens.some((known) => known.hash === hash)
          ? { kind: "value", value: utf8(token), ageMs: 0 }
          : undefined,
    };
  }
}

/**
 * Every kind of request, described once: its number on the wire, its body, and what routers, forwarders and
 * clients have to know about it. `docs/internals/adding-a-feature.md` explains how to add a kind.
 */

import type { ClientRequest, ReadRequest, WriteRequest } from "../messages.ts";
import { quoteKey } from "../quote-key.ts";
import { ADMIN_REQUESTS } from "./admin-requests.ts";
import { FEED_REQUESTS } from "./feed-codec.ts";
import type { Changes } from "./feed-messages.ts";
import { READ_REQUESTS } from "./read-requests.ts";
import type { RequestKind } from "./request-kind.ts";
import { WRITE_REQUESTS } from "./write-requests.ts";

const KINDS = { ...WRITE_REQUESTS, ...READ_REQUESTS, ...FEED_REQUESTS, ...ADMIN_REQUESTS } satisfies {
  readonly [Kind in Name]: { readonly access: AccessOf<Kind> };
};

type Name = ClientRequest["kind"];
type AccessOf<Kind> = Kind extends WriteRequest["kind"]
  ? "write"
  : Kind extends (ReadRequest | Changes)["kind"]
    ? "read"
    : "admin";

export const REQUEST_KINDS: { readonly [Kind in Name]: RequestKind<ClientRequest> } = KINDS;

/** The union of the request types whose `target` in `REQUEST_KINDS` is `Target`. */
export type RequestTo<Target extends RequestKind<ClientRequest>["target"]> = {
  [Kind in Name]: (typeof KINDS)[Kind]["target"] extends Target
    ? Extract<ClientRequest, { readonly kind: Kind }>
    : never;
}[Name];

/** The frame type of each kind. */
export const REQUEST_TYPES = Object.fromEntries(
  Object.entries(KINDS).map(([name, { type }]) => [name, type]),
) as { readonly [Kind in Name]: (typeof KINDS)[Kind]["type"] };

const BY_TYPE: (RequestKind<ClientRequest> | undefined)[] = [];
for (const kind of Object.values(REQUEST_KINDS)) BY_TYPE[kind.type] = kind;

export function kindOfType(type: number): RequestKind<ClientRequest> | undefined {
  return BY_TYPE[type];
}

export function isWrite(request: ClientRequest): request is WriteRequest {
  return REQUEST_KINDS[request.kind].access === "write";
}

/** Whether the request is an administrative change, such as that of a user, a keyspace or a member. */
export function changesCluster(request: ClientRequest): boolean {
  return REQUEST_KINDS[request.kind].changesCluster?.(request) === true;
}

export function isRead(request: ClientRequest): request is ReadRequest {
  return REQUEST_KINDS[request.kind].access === "read";
}

/** Describes a request briefly for error messages, for example `put of "user:1"`. */
export function describeRequest(request: ClientRequest): string {
  const described = REQUEST_KINDS[request.kind].describe?.(request);
  if (described !== undefined) return described;
  return "key" in request ? `${request.kind} of ${quoteKey(request.key)}` : request.kind;
}

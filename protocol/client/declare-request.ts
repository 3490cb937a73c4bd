/**
 * Declares an administrative request once. Its type, its encoder and its decoder follow from the items of its
 * body:
 *
 *     export interface DropKeyspace extends RequestOf<typeof dropKeyspace> {}
 *     const dropKeyspace = adminRequest({
 *       type: 49,
 *       target: "keyspaces",
 *       needsShards: true,
 *       body: arrayBody("dropKeyspace", { id: KEYSPACE, forwarded: BOOL }),
 *     });
 *
 * A body whose length varies implements `Body` by hand. Reads and writes do not use this file, because their
 * hand-written codecs are faster.
 */

import { type FieldsOf, type Items, tupleOf } from "./body-items.ts";
import type { RequestKind } from "./request-kind.ts";

export type Body<Request> = Pick<RequestKind<Request>, "encode" | "decode" | "byteFields">;

/** The request that a row describes. */
export type RequestOf<Row extends Pick<Body<unknown>, "decode">> = ReturnType<Row["decode"]>;

export type Message<Kind, I extends Items> = { readonly kind: Kind } & FieldsOf<I>;

type Target = RequestKind<unknown>["target"];
export type AdminKind<Request, Type, To> = RequestKind<Request> & {
  readonly type: Type;
  readonly target: To;
  readonly access: "admin";
};

/** A row of the table of request kinds. `RequestKind` explains the fields. */
export function adminRequest<Request, const Type extends number, const To extends Target>({
  body,
  ...row
}: Omit<RequestKind<Request>, keyof Body<Request> | "access" | "retry"> & {
  readonly type: Type;
  readonly target: To;
  readonly body: Body<Request>;
}): AdminKind<Request, Type, To> {
  return { access: "admin", retry: "always", ...row, ...body } as AdminKind<Request, Type, To>;
}

/** A body that is an array of these items. Their order is the wire format. */
export function arrayBody<const Kind extends string, I extends Items>(
  kind: Kind,
  items: I,
): Body<Message<Kind, I>> {
  const byteFields = Object.entries(items).flatMap(([name, item]) => (item.isBytes ? [[name, true]] : []));
  const body = { byteFields: Object.fromEntries(byteFields), ...tupleOf(items, kind) };
  return body as Body<Message<Kind, I>>;
}

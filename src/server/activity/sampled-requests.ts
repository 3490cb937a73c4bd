/**
 * What the sampler records of a Redis command or a native request: its name and its keys, and never another
 * argument.
 */
import { REQUEST_KINDS, type RequestTo } from "../../../protocol/client/request-kinds.ts";
import { itemsOf } from "../../../protocol/client/transaction-messages.ts";
import type { KeyspaceId } from "../../../protocol/ids.ts";
import type { ClientRequest, ClientResponse, InKeyspace } from "../../../protocol/messages.ts";
import type { Arguments } from "../../redis/arguments.ts";
import type { Command } from "../../redis/command.ts";
import { findKeys } from "../../redis/key-specs.ts";
import type { RequestSampler, Sample } from "./request-sampler.ts";

/** The names of the client library's methods, where those of the requests differ. */
const METHOD_NAMES: { readonly [Kind in ClientRequest["kind"]]?: string } = {
  putWith: "put",
  getWithRevision: "get",
  batch: "putMany",
  watchStart: "watch",
};

interface RedisClient {
  /** Empty for a command that came through HTTP. */
  readonly local: string;
  readonly remote: string;
  readonly database: { readonly id: KeyspaceId } | undefined;
}

export function recordCommand(
  sampler: RequestSampler,
  { name, usedKeys }: Command,
  args: Arguments,
  { local, remote, database }: RedisClient,
): Sample {
  const keys: Uint8Array[] = [];
  for (const { spec } of usedKeys) findKeys(spec, args, keys);
  // With the option DB, the destination is a key of another keyspace, whose names not every user may see.
  if (name === "copy" && args.length > 4) keys.pop();
  return sampler.record(local === "" ? "http" : "redis", name.toUpperCase(), database?.id, keys, remote);
}

/**
 * Whether the request is an application's read or write. Administration, sessions and the polls of a watch
 * are not.
 */
export function isDataRequest({ kind }: ClientRequest): boolean {
  return REQUEST_KINDS[kind].access !== "admin" && kind !== "openSession" && kind !== "changes";
}

export function recordRequest(
  sampler: RequestSampler,
  protocol: "binary" | "http",
  request: ClientRequest,
): Sample {
  const { kind, keyspace } = request as ClientRequest & InKeyspace;
  return sampler.record(protocol, METHOD_NAMES[kind] ?? kind, keyspace, keysOf(request));
}

/**
 * Whether the request must not count: it was denied, or the client will send it again to another node or in
 * another form.
 */
export function isRedirected(response: ClientResponse): boolean {
  if (response.kind !== "error") return false;
  return response.error === "DENIED" || response.error === "NOT_LEADER" || response.error === "CROSS_SHARD";
}

function keysOf(request: ClientRequest): readonly Uint8Array[] {
  if (request.kind === "batch") return request.entries.map(({ key }) => key);
  if (request.kind === "transaction") return itemsOf(request).map(({ key }) => key);
  return REQUEST_KINDS[request.kind].target === "key" ? [(request as RequestTo<"key">).key] : [];
}

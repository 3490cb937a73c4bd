/**
 * The client library, as a program imports it from `flotilla`:
 *
 * ```ts
 * const client = await connect("127.0.0.1:7001");
 * await client.put("greeting", "hello");
 * await client.getText("greeting"); // "hello"
 * client.close();
 * ```
 *
 * The client keeps a topology with the leader of each shard (`topology-cache.ts`) and sends each request
 * directly to the leader, on one connection per node (`connection.ts`). It follows redirects, and retries a
 * request until its deadline if that is safe (`request-runner.ts`). Sessions number the writes, so that a
 * write happens once even if it was sent twice (`session.ts`).
 *
 * One node sends the topology again whenever it changes. Redirects correct it where that node is behind.
 */

export type { KeyspaceUsage } from "../../protocol/client/keyspace-usage.ts";
export type { SizeLimit } from "../../protocol/client/keyspaces.ts";
export type { OperationResult, TransactionResult } from "../../protocol/client/transaction-messages.ts";
export type { Keyspace, KeyspaceMode, QuorumLevel, QuorumSettings } from "../../protocol/messages.ts";
export type { BytesReply } from "../../protocol/resp/resp-reply.ts";
export { parseAddress } from "../lib/address.ts";
export type { SlotRange, WatchEvent, WatchEventKind } from "../watch/watch-event.ts";
export type { Siblings } from "./answers.ts";
export type { Bytes, CommandArgument } from "./bytes.ts";
export type { Client } from "./cluster-client.ts";
export type { TextReply } from "./commands/text-reply.ts";
export { connect } from "./connect.ts";
export { FlotillaError, type Outcome } from "./errors.ts";
export type { ExpiryOptions, PutOptions } from "./expiry.ts";
export type { Lock, LockOptions, TryLockOptions } from "./locks/lock.ts";
export type {
  BatchOptions,
  ClientOptions,
  ClientTls,
  ClusterLocation,
  CommandOptions,
  ConnectOptions,
  KeyspaceOptions,
  ReadOptions,
  WriteOptions,
} from "./options.ts";
export type { ClientCounts } from "./request-runner.ts";
export type { ScanOptions, SnapshotOptions } from "./scan.ts";
export type { Comparison, ConditionalOperations, Operation } from "./transactions/compare-and-run.ts";
export type { Transaction, TransactionOptions } from "./transactions/transaction.ts";
export type { Watcher, WatchOptions } from "./watch/watcher.ts";

import type { Mutation, Splice } from "../../../protocol/log/mutations.ts";
import { NO_EVENT } from "../../data/transaction.ts";
import { keyspaceShardOf } from "../state/keyspace-shards.ts";
import { hashOfPage } from "./page-hash.ts";

type PageEdit = Extract<Mutation, { kind: "editPage" }>;

/** Fewer mutations hardly ever edit a page twice. */
const MUTATIONS_MIN = 8;
/** A replica applies a mutation without checking its time. */
const SPLICES_MAX = 64;

/**
 * Logs the edits that a record makes to one page as one mutation, at the place of the first. For example, 50
 * XADD commands of a pipeline then change the stream's last leaf once, and the count in its parent once. The
 * mutations of keys stay as they are, because watchers and notifications report each of them.
 */
export function combineEdits(mutations: readonly Mutation[]): readonly Mutation[] {
  if (mutations.length < MUTATIONS_MIN) return mutations;
  const combined: Mutation[] = [];
  /** By `hashOfPage`: the position in `combined` of the mutation that takes the page's further edits. */
  let open: Map<number, number> | undefined;
  for (let i = 0; i < mutations.length; i++) {
    const mutation = mutations[i]!;
    switch (mutation.kind) {
      case "editPage": {
        open ??= new Map();
        const at = open.get(hashOf(mutation));
        const first = at === undefined ? undefined : (combined[at] as PageEdit);
        if (first !== undefined && canJoin(first, mutation) && !separatesChanges(mutations[i + 1])) {
          combined[at!] = joined(first, mutation);
          continue;
        }
        open.set(hashOf(mutation), combined.length);
        break;
      }
      case "putPage":
      case "deletePage":
        open?.delete(hashOf(mutation));
        break;
      case "copyPages":
      case "deletePages":
      case "clear":
        open = undefined;
    }
    combined.push(mutation);
  }
  return combined;
}

function hashOf({ shard, keyspace, id, page }: Omit<PageEdit, "kind" | "splices">): number {
  return hashOfPage(keyspaceShardOf(shard, keyspace), id, page);
}

function canJoin(a: PageEdit, b: PageEdit): boolean {
  const isSamePage = a.page === b.page && a.id === b.id && a.shard === b.shard && a.keyspace === b.keyspace;
  return isSamePage && a.splices.length + b.splices.length <= SPLICES_MAX;
}

/**
 * Whether the page edit before `next` must stay. A watch reports a splice without an event, as that of XACK,
 * only if the mutation before it is no splice of the same key.
 */
function separatesChanges(next: Mutation | undefined): boolean {
  return next?.kind === "splice" && next.event === NO_EVENT;
}

function joined({ kind, shard, keyspace, id, page, splices: first }: PageEdit, next: PageEdit): PageEdit {
  const splices = first.slice();
  for (const splice of next.splices) append(splices, splice);
  return { kind, shard, keyspace, id, page, splices };
}

/** A splice that overwrites exactly the bytes of the last one replaces it. */
function append(splices: Splice[], splice: Splice): void {
  const last = splices[splices.length - 1];
  if (last?.offset !== splice.offset || last.value.length !== splice.length) splices.push(splice);
  else splices[splices.length - 1] = { offset: last.offset, length: last.length, value: splice.value };
}

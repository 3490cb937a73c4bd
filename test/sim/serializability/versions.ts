/**
 * Recovers the order of a key's versions from the lists that were read, and finds the anomalies that need no
 * dependency graph.
 */
import { Anomaly, formatElement, type ListOperation, type ListTransaction } from "./history.ts";

/** An operation within its history. */
export interface Access {
  readonly transaction: ListTransaction;
  readonly operation: ListOperation;
  /** Counts the operations of the whole history. */
  readonly position: number;
}

/** The state of a key after a write that some read has observed. */
export interface Version {
  readonly write: Access;
  /** The first read that contains the write. */
  readonly witness: Access;
  /** The reads that returned exactly this state. */
  readonly reads: Access[];
}

/**
 * Versions that follow each other directly: a `set` or an append to a missing key, and the appends after it.
 */
export type Chain = readonly Version[];

/** The chains of one key. Throws an `Anomaly` if no order of the writes explains each read. */
export function chainsOf(accesses: readonly Access[]): readonly Chain[] {
  const writes = new Map<string, Access>();
  for (const access of accesses)
    if ("element" in access.operation) writes.set(access.operation.element, access);
  const chains = new Map<string, Version[]>();
  const versions = new Map<Access, Version>();
  for (const read of accesses) {
    if (read.operation.kind !== "read" || read.operation.elements.length === 0) continue;
    const { key, elements } = read.operation;
    const chain = chains.get(elements[0]!) ?? [];
    chains.set(elements[0]!, chain);
    let length = 0;
    for (const [at, element] of elements.entries()) {
      const anomaly = (name: string, ...others: readonly Access[]): Anomaly =>
        new Anomaly(
          `${name}: element ${formatElement(element)} of ${key}`,
          ...[...others, read].map(({ transaction }) => transaction),
        );
      length += element.length;
      const write = writes.get(element);
      if (write === undefined) throw anomaly("read of data that was never written");
      if (chain[at]?.write === write) continue;
      if (write.transaction.outcome === "aborted") throw anomaly("aborted read", write);
      if (elements.indexOf(element) < at) throw anomaly("duplicate write", write);
      const conflicting = chain[at] ?? versions.get(write);
      if (conflicting !== undefined) throw anomaly("incompatible orders", write, conflicting.witness);
      const { operation } = write;
      if (operation.kind === "set" && at > 0) throw anomaly("set kept the old value", write);
      if (operation.kind === "append" && (operation.length ?? length) !== length) {
        throw anomaly(`wrong reply ${operation.length} instead of ${length}`, write);
      }
      chain.push({ write, witness: read, reads: [] });
      versions.set(write, chain[at]!);
    }
    const version = chain[elements.length - 1]!;
    checkFinalWrite(version.write, read);
    version.reads.push(read);
  }
  return [...chains.values()];
}

export function isWrite({ kind }: ListOperation): boolean {
  return kind !== "read" && kind !== "expire";
}

/** Other transactions may see only the last write of a transaction to a key. */
function checkFinalWrite({ transaction, operation }: Access, read: Access): void {
  const last = transaction.operations.findLast((other) => other.key === operation.key && isWrite(other));
  if (last === operation || transaction === read.transaction) return;
  throw new Anomaly(`intermediate read of ${operation.key}`, transaction, read.transaction);
}

import type { ClientResponse, Explain, Query, ReadRequest } from "../../../protocol/messages.ts";
import type { CommandRunner } from "../../data/command-runner.ts";
import { deadlineOnWall } from "../../data/deadlines.ts";
import { DataError, TransactionAborted } from "../../data/errors.ts";
import { executeRead } from "../../data/requests.ts";
import { type KeyOwnership, ROUTED } from "../key-ownership.ts";
import type { GroupData } from "../state/group-data.ts";
import type { TurnBudget } from "../turn-budget.ts";
import { type ReadTime, ReadTransaction } from "./read-transaction.ts";
import type { ScanSnapshots } from "./scan-snapshots.ts";

export interface GroupReaderDependencies {
  readonly data: GroupData;
  readonly snapshots: Pick<ScanSnapshots, "open">;
  readonly runner: CommandRunner;
  readonly ownership: KeyOwnership;
  readonly budget: TurnBudget;
}

/** Executes reads on the applied state of one shard. */
export class GroupReader {
  readonly #deps: GroupReaderDependencies;
  readonly #transaction: ReadTransaction;

  constructor(deps: GroupReaderDependencies) {
    this.#deps = deps;
    this.#transaction = new ReadTransaction(deps.data);
  }

  /**
   * The bytes of the response may be borrowed from the engine. `undefined`: the response depends on a key that has expired by the clock but
   * not by the log, so an entry must advance the log time first. `deletedKeysMax`: see `readScanPage`.
   */
  read(
    request: ReadRequest,
    ageMs: number,
    time: Readonly<ReadTime>,
    deletedKeysMax = Number.POSITIVE_INFINITY,
  ): ClientResponse | undefined {
    const { data, snapshots } = this.#deps;
    const transaction = this.#transaction;
    let response: ClientResponse;
    switch (request.kind) {
      case "explain":
        return this.#explain(request, time);
      case "openSnapshot":
        // The log time must be current, so that the snapshot holds no expired keys.
        return time.checksClockExpiry
          ? undefined
          : snapshots.open(data.shard, request.keyspace, request.leaseMs, time.logMs);
      case "query":
        response = this.#runCommands(request, ageMs, time);
        break;
      default:
        transaction.begin(request.keyspace, time, ROUTED, deletedKeysMax);
        response = executeRead(transaction, request, ageMs);
    }
    return transaction.metOverdueKey ? undefined : response;
  }

  #runCommands(request: Query, ageMs: number, time: Readonly<ReadTime>): ClientResponse {
    const { runner, ownership, budget } = this.#deps;
    this.#transaction.begin(request.keyspace, time, ownership, Number.POSITIVE_INFINITY);
    try {
      const reply = budget.run(runner, request, this.#transaction);
      return reply instanceof Uint8Array ? { kind: "value", value: reply, ageMs } : reply;
    } catch (error) {
      if (error instanceof DataError || error instanceof TransactionAborted) return error.response;
      throw error;
    }
  }

  #explain({ key, keyspace }: Explain, time: Readonly<ReadTime>): ClientResponse {
    const { steps, valueBytes, expiresAt } = this.#deps.data.trace(keyspace, key, time.logMs);
    return {
      kind: "explanation",
      explanation: {
        steps: steps.map(({ place, level, table, verdict }) => ({
          place,
          verdict,
          level: level ?? null,
          table: table ?? null,
        })),
        valueBytes: valueBytes ?? null,
        expiresAtMs: expiresAt === 0 ? null : deadlineOnWall(expiresAt, time.clockMs, time.wallMs),
      },
    };
  }
}

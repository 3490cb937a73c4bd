/** Bugs of Redis clients in an outage, and of the receipts of a keyspace with redelivery. */
import { type Mutant, mutant } from "./mutant.ts";

const QUEUE = "src/routing/forwarding-queue.ts";
const PATIENCE = "src/server/redis/connection/patience.ts";
const ATTEMPTS = "src/server/redis/connection/blocking-attempts.ts";
const DELIVERY = "src/server/redis/blocking/delivery.ts";
const EXECUTOR = "src/replica/write/executor.ts";
const RETURNS = "src/replica/write/receipt-returns.ts";
const GROUP_DATA = "src/replica/state/group-data.ts";

const OUTAGES: readonly Mutant[] = [
  mutant(
    "patient-pop-expires",
    "src/routing/pending-requests.ts",
    "return this.mayHaveHappened && this.sink.isPatient?.(this.requestId) === true;",
    "return false;",
  ),
  mutant(
    "patient-pop-gets-a-new-sequence-number",
    QUEUE,
    "  #requeue(pending: PendingRequest): void {\n",
    `  #requeue(pending: PendingRequest): void {
    if (pending.isPatient && pending.session !== 0) {
      this.#deps.sessionOf(pending.shard).finished(pending.session, pending.sequence);
      [pending.session, pending.sequence] = [0, 0];
    }\n`,
  ),
  mutant(
    "unresolved-pop-returns-nil",
    "src/server/redis/blocking/blocked-command.ts",
    "    else this.#deps.repeat();\n",
    `    else {
      const leftMs = Math.max(0, this.#deadlineMs - this.#deps.clock.nowMs());
      if (leftMs < 1e6) this.#deps.clock.timer(leftMs, () => this.isInFlight && this.#deps.finish(this.#timeoutReply!));
      this.#deps.repeat();
    }\n`,
  ),
  mutant(
    "patient-request-stops-others-from-expiring",
    QUEUE,
    "if (pending.isPatient) index++;",
    "if (pending.isPatient) return;",
  ),
  mutant("timeout-becomes-loading", PATIENCE, "if (isRepeatable || !isUnknown(error)) return", "return"),
  mutant(
    "loading-follows-a-write",
    PATIENCE,
    "notRunError(error, this.hasWritten)",
    "notRunError(error, false)",
  ),
  mutant("write-passes-a-fence", PATIENCE, "this.isFenced && isWrite(request)", "false"),
  {
    name: "unknown-write-is-sent-anew",
    file: QUEUE,
    edits: [
      { find: "if (pending.isPatient) index++;", replace: "if (false) index++;" },
      {
        find: "pending.mayHaveHappened && isRejection(response) ? UNKNOWN_OUTCOME : response",
        replace: "response",
      },
    ],
  },
];

const SETTLEMENTS: readonly Mutant[] = [
  mutant(
    "node-confirms-before-sending",
    DELIVERY,
    "connection.hasHandedOver(endByte)",
    "connection.sentBytes >= endByte",
  ),
  mutant(
    "reply-to-a-departed-client-is-confirmed",
    ATTEMPTS,
    'server.settlements.settle(receipt, "abandoned");',
    'server.settlements.settle(receipt, "delivered");',
  ),
  mutant("node-confirms-right-after-a-pause", DELIVERY, "!this.#deps.hasJustStalled()", "true"),
  mutant(
    "receipt-of-a-slow-reader-is-not-renewed",
    DELIVERY,
    'this.#deps.settlements.settle(receipt, "renewed");',
    ";",
  ),
  mutant(
    "receipt-ids-are-reused-after-a-restart",
    "src/server/redis/redis.ts",
    "runId: this.runId,",
    "runId: deps.info.node,",
  ),
  mutant(
    "settlement-ignores-locks",
    "src/redis/runner/step-scope.ts",
    "for (const key of keys) scope.expectUnlocked(",
    'if (!command?.row.summary.startsWith("Settles")) for (const key of keys) scope.expectUnlocked(',
  ),
  mutant(
    "stopping-node-drops-its-settlements",
    "src/server/server.ts",
    "const isSettled = settlements.isIdle ||",
    "const isSettled = true ||",
  ),
];

const RETURNED: readonly Mutant[] = [
  mutant(
    "return-keeps-its-receipt",
    RETURNS,
    'transaction.settleReceipt(shard, name, "delivered");',
    'transaction.settleReceipt(shard, name, "renewed");',
  ),
  mutant("return-ignores-locks", RETURNS, "entry.locks.hasKey(shard, keyspace, receipt.key)", "false"),
  mutant(
    "return-uses-the-wrong-end",
    "src/data/receipts.ts",
    "pushElement(list, source, member)",
    'pushElement(list, source === "left" ? "right" : "left", member)',
  ),
  mutant(
    "return-wakes-no-client",
    EXECUTOR,
    "        this.#announce();\n        return undefined;",
    "        this.#unannounced = undefined;\n        return undefined;",
  ),
  mutant(
    "idle-leader-overlooks-receipts",
    EXECUTOR,
    "return Math.min(data.expiry.nextDeadline, this.#returns.nextDueMs);",
    "return data.expiry.nextDeadline;",
  ),
  mutant(
    "restarted-leader-overlooks-receipts",
    "src/replica/state/open-receipts.ts",
    "openedMs, dueMs });\n      this.nextDueMs = Math.min(this.nextDueMs, dueMs);",
    "openedMs, dueMs });",
  ),
  mutant("new-leader-returns-receipts-at-once", RETURNS, "timeMs + GRACE_MS;", "timeMs;"),
  mutant("batch-returns-no-receipts", EXECUTOR, "      this.returnReceipts(encoder);\n", ""),
  mutant("flush-keeps-receipts", GROUP_DATA, "    this.receipts.deleteAll(isDeleted);\n", ""),
  mutant(
    "split-forgets-receipts",
    GROUP_DATA,
    "upper.receipts.restore(this.receipts.splitOff(at));",
    "this.receipts.splitOff(at);",
  ),
  mutant(
    "dump-forgets-receipts",
    "src/replica/state/key-value-machine.ts",
    "      receipts: this.data.receipts.dump(),\n",
    "",
  ),
];

export const JOB_QUEUE_MUTANTS: readonly Mutant[] = [...OUTAGES, ...SETTLEMENTS, ...RETURNED];

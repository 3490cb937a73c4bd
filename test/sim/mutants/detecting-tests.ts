/**
 * By test file and planted bug: a part of the name of the test that catches the bug. Random runs reach these
 * situations too rarely.
 */
export const DETECTING_TESTS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "src/backup/take/pending-changes.test.ts": {
    "archive-claims-times-that-a-group-has-not-reached":
      "the changes are complete only up to the time that the slowest group",
  },
  "src/cli/recovery-plan.test.ts": {
    "recovery-takes-the-shortest-log": "the newest log wins: first the term of its last entry, then its",
  },
  "test/node/bundles.test.ts": {
    "piece-locks-no-key-that-it-reads": "the keys that a bundle reads or overwrites stay locked",
    "piece-locks-no-key-that-it-overwrites": "the keys that a bundle reads or overwrites stay locked",
    "piece-responds-before-its-locks-are-committed": "a group responds only once it has applied its locks",
    "piece-continues-after-an-abort": "changes no key of a transaction whose part in one group runs too long",
    "piece-continues-after-half-an-mset": "changes no key of an MSET whose user has just lost",
    "return-is-not-stored": "stays returned if a copy of it arrives late",
    "members-of-a-lost-bundle-run-again": "if the outcome of a bundle is unknown",
    "unused-group-keeps-its-locks": "releases the locks of the groups that no other bundle uses",
    "piece-edits-the-leaders-copy": "does not edit the leader's copy of a value",
    "piece-copies-pages-between-shards": "a piece logs the pages that it moves between two shards",
    "piece-uses-its-groups-time": "all groups judge a deadline by the batch's time",
    "bundle-ignores-a-deadline-between-its-locks": "keys with one deadline expire together",
    "commit-takes-the-lowest-revision": "collections that bundles create one after the other",
    "piece-writes-an-unlocked-key": "a group cuts a piece that writes a key which it has not named",
    "one-member-withdraws-a-sent-bundle": "a client that leaves during a failover",
    "bundle-mixes-users": "a connection shares no bundle after",
  },
  "src/server/redis/connection/shared-reads.test.ts": {
    "shared-read-ignores-a-changed-key": "only the read whose keys have changed takes a third round",
  },
  "src/client/cluster-client.test.ts": {
    "client-retries-writes-of-unknown-outcome":
      "are not sent again without a session, and the error says that they",
    "client-reports-unknown-outcomes-as-failed":
      "are not sent again without a session, and the error says that they",
  },
  "src/client/pushed-topology.test.ts": {
    "client-caches-an-empty-topology":
      "a client of a cluster that is bootstrapping waits until it has shards",
  },
  "src/client/topology-cache.test.ts": {
    "client-fails-on-an-unlisted-leader": "a leader that is not among the nodes of the topology is ignored",
  },
  "src/cluster/membership/feature-levels.test.ts": {
    "level-rises-with-the-first-upgraded-node": "the level waits for a node that runs",
  },
  "src/cluster/membership/bootstrap.test.ts": {
    "founders-vote-before-all-have-met": "once every other one has admitted it",
  },
  "src/cluster/membership/discovery.test.ts": {
    "unknown-peer-is-not-looked-up": "after an unknown node tried to connect, the others are asked once for",
  },
  "src/cluster/membership/identity.test.ts": {
    "identity-checksum-is-ignored": "every flipped bit is detected, or harmless",
  },
  "src/cluster/membership/membership.test.ts": {
    "removed-node-is-disconnected-at-once":
      "a removed node stays a learner of the system group until it holds no",
    "wiped-node-keeps-its-identity": "a node that lost its disk can't return under its old name, and learns",
    "requested-learner-gets-a-vote": "a shard has its desired members, and in the system group all nodes",
    "requested-learner-is-removed": "a shard has its desired members, and in the system group all nodes",
    "founders-notes-are-ignored": "the first admitted hello binds a node to its data directory",
  },
  "src/cluster/placement/placement-driver.test.ts": {
    "votes-wait-for-a-dead-node": "are changed again if a new voter is down",
  },
  "src/cluster/placement/reconciler.test.ts": {
    "removed-node-is-never-up": "a tick follows new metadata once, connections before replicas",
  },
  "src/cluster/replicas/replicas.test.ts": {
    "replica-returns-without-a-floor": "a new replica votes for no node that lacks the entries of its",
    "replica-is-destroyed-while-needed":
      "a replica is destroyed once the metadata no longer names its node and",
  },
  "src/cluster/system/system-machine.test.ts": {
    "any-promotion-ends-a-learner-request": "end when a promoted node becomes a voter, and not before",
  },
  "src/cluster/topology.test.ts": {
    "topology-misses-a-reelection": "the topology has the new term of a leader that is elected again",
  },
  "src/coordinator/generation.test.ts": {
    "deposed-coordinator-uses-a-later-generation": "applies its start together with that of a successor",
  },
  "src/data/tree/tree.test.ts": {
    "third-level-of-a-tree-is-not-counted": "a sorted tree equals an array",
  },
  "src/leaderless/timestamps.test.ts": {
    "lost-reservation-is-ignored": "a node whose reservation is",
  },
  "src/peers/message-dates.test.ts": {
    "late-messages-count-as-new": "a message is dated by the last number that its sender had received",
  },
  "src/placement/plan.test.ts": {
    "borrowed-vote-is-never-returned": "a vote that a requested learner holds",
    "moves-wait-for-a-dead-node": "a move to a node that falls silent is taken back, and no other",
    "replica-set-shrinks-while-its-new-member-waits":
      "no replica is removed while a new one waits for its turn, and silent",
    "only-holder-of-a-shard-is-not-waited-for":
      "a removed node that may hold the only replica of a group is waited for",
  },
  "src/leaderless/core/record.test.ts": {
    "concurrent-value-is-taken-for-a-replaced-one":
      "siblings keep each value that no write or deletion has seen",
  },
  "src/leaderless/key-writer.test.ts": {
    "new-value-inherits-an-earlier-deadline": "writes a value that does not inherit the earlier deadline",
    "pipelined-write-overtakes-an-earlier-one": "while other nodes write the key",
  },
  "src/leaderless/leaderless-host.test.ts": {
    "count-is-sent-before-it-is-durable": "no replica gets a count that a crash of its node could still undo",
    "hint-counts-as-an-answer": "was acknowledged by replicas that have it, not by late answers from",
    "write-does-not-read-first": "a node that does not learn the new replicas soon refuses, so that",
    "replica-takes-older-records": "outlives the read repair of an older value",
    "replica-answers-before-the-record-is-durable": "although the full disk of n3 has refused the deletion",
    "replica-serves-outdated-coordinators":
      "a node that does not learn the new replicas soon refuses, so that",
    "deletion-is-forgotten-before-all-replicas-have-it":
      "deletions that all replicas have are forgotten, although nothing",
    "sum-of-a-counter-begins-anew-with-the-same-actor":
      "a node that has deleted its data does not begin its sum anew",
  },
  "src/leaderless/read-repair.test.ts": {
    "read-does-not-write-back": "a read at quorum responds only when a majority has its result",
  },
  "src/leaderless/stale-replicas.test.ts": {
    "replica-that-missed-its-removal-keeps-its-data":
      "a voter that has missed its removal does not bring deleted keys back",
  },
  "src/raft/log.test.ts": {
    "elects-shorter-log": "a log is up to date by its last term, then by its length (Raft §5.4.1)",
  },
  "src/raft/members.test.ts": {
    "excused-node-counts-for-a-change-of-members": "a silent follower whose pause is excused",
    "truncated-configuration-stays": "is undone when its entry is truncated",
    "probed-learner-is-not-caught-up": "promotes a learner that is up to date, even after its connection",
    "changes-members-before-the-terms-own-commit": "waits for the first commit of the leader's own term",
    "silent-follower-counts-as-active": "does not count followers that have not answered a new leader",
    "returning-replica-is-told-to-commit":
      "tells a leader that counted on the dropped one, and commits nothing",
  },
  "src/raft/quorum.test.ts": {
    "half-is-a-majority": "any two majorities share a member, and no smaller number is enough",
    "elected-by-the-new-voters-alone":
      "before, during and after a membership change, any two decisions share",
  },
  "src/raft/raft.test.ts": {
    "live-leader-is-not-protected": "ignores candidates",
    "reads-without-a-quorum": "confirmed only by replies to later heartbeats",
    "vote-not-written": "a vote in a term that the node already has is written too",
    "elects-older-log": "a candidate with an older log gets no vote, but its term is adopted",
    "counts-entries-of-earlier-terms": "commits entries of earlier terms only with one of its own (figure 8)",
    "late-append-shortens-the-log": "acknowledges, after its sync, the entries it was sent and not others",
    "reads-before-the-terms-own-commit": "wait for the first commit of the leader's own term",
    "refused-vote-resets-the-election-timer": "election timer",
  },
  "src/raft/transcripts.test.ts": {
    "commits-after-a-log-mismatch": "transcript failover-without-ticks.txt",
    "partitioned-leader-stays-quiescent": "transcript quiescent-leader-partitioned.txt",
    "lost-append-is-not-resent": "transcript learner-catch-up.txt",
    "commits-by-the-new-voters-alone": "transcript joint-election.txt",
    "lease-promise-is-lost-in-a-restart": "transcript lease.txt",
    "lease-survives-a-leadership-transfer": "transcript lease.txt",
    "lease-is-too-long": "transcript lease.txt",
  },
  "src/redis/lua/compiled/words.test.ts": {
    "words-pile-up": "words do not pile up",
  },
  "test/node/compiled-scripts.test.ts": {
    "word-has-a-wrong-slot": "a compiled script finds each key in its own shard",
  },
  "src/redis/lua/compiled/compiled-scripts.test.ts": {
    "slow-command-skips-the-time-limit": "checks its time limit after each slow command",
    "bail-out-keeps-its-writes": "a bail-out leaves no trace alone",
    "bail-out-keeps-its-messages": "a bail-out leaves no trace alone",
    "bail-out-loses-compacted-writes": "a bail-out restores earlier writes",
  },
  "src/replica/write/combine-edits.test.ts": {
    "combined-edit-hides-a-change": "combined edits give the same pages",
    "combined-edit-passes-a-copy": "combined edits give the same pages",
  },
  "src/redis/runner/execution.test.ts": {
    "mget-sees-half-of-a-transaction": "MGET within a shard",
  },
  "src/routing/feed-router.test.ts": {
    "leader-asks-no-other-replica": "a leader without the entries gets them from any other replica",
    "silent-replicas-count-as-compacted": "only if a majority",
  },
  "src/routing/forwarder.test.ts": {
    "forwarded-requests-wait-for-a-lost-leader": "leader is lost",
    "requests-are-not-relayed": "requests for a leader that is silent, or that this node does not",
    "patient-pop-expires": "keeps its sequence number",
    "patient-pop-gets-a-new-sequence-number": "keeps its sequence number",
    "patient-request-stops-others-from-expiring": "while other requests expire",
  },
  "src/routing/raft-mode.test.ts": {
    "leaving-leader-writes-without-a-session": "only member of its group",
  },
  "src/server/redis/commands/commands.test.ts": {
    "redis-timeout-means-not-done": "every error of the node has its code",
  },
  "src/server/redis/connection/outage-errors.test.ts": {
    "timeout-becomes-loading": "behind a write that may have run",
    "loading-follows-a-write": "behind a write that has run",
  },
  "test/sim/cluster/outage.slow.test.ts": { "write-passes-a-fence": "after TIMEOUT at its group" },
  "test/sim/cluster/pipelined-pops.slow.test.ts": {
    "pipeline-continues-behind-a-blocked-pop": "no command takes effect before a pop",
    "later-pop-blocks-within-its-batch": "no command takes effect before a pop",
    "lane-passes-a-blocked-pop": "no command takes effect before a pop",
    "pops-of-a-batch-share-a-receipt": "all pops of a batch return",
  },
  "src/server/redis/connection/lanes.test.ts": {
    "pipelined-reads-go-back-in-time": "a read waits for the read in flight",
    "read-overtakes-a-double-read": "a read waits for a read across groups",
    "lanes-change-with-batches-in-flight": "after a split",
    "publish-follows-a-failed-write": "a message behind a write",
  },
  "src/server/server.test.ts": {
    "stopping-node-reports-too-many-clients":
      "a connection that was accepted while the server stopped is closed",
  },
  "src/replica/log/log-store.test.ts": {
    "new-segment-commits-entries-that-are-being-replaced": "no power loss commits an entry whose replacement",
    "new-segment-without-votes": "segments are deleted when no group needs them",
    "failed-sync-is-ignored": "a failed sync is final, even if it reports a full disk",
    "segments-are-deleted-before-their-marks-are-durable":
      "the rest of a log that a snapshot of term 1 replaced does not count",
    "recorded-log-end-is-ignored": "damage before the noted end is found, even in the last record",
    "tail-of-a-replaced-log-counts-as-damage": "a snapshot replaces all entries, also later ones",
  },
  "src/replica/read/read-queue.test.ts": {
    "reads-before-they-are-applied": "a read waits for its round, then until its index is applied",
  },
  "src/replica/read/stated-age.test.ts": {
    "follower-trusts-a-leader-without-a-majority":
      "a follower that only reaches a leader without a majority states the",
  },
  "src/replica/replica-host.test.ts": {
    "restart-forgets-an-unfinished-removal":
      "is deleted at the next start if the node died before its data was",
    "node-without-room-for-tables-keeps-its-shards":
      "a node with a full disk hands over all leaderships, as soon as others",
  },
  "src/replica/replica-removals.test.ts": {
    "replica-is-deleted-before-the-note-is-durable":
      "data is deleted after the first note is durable, and the second note",
  },
  "src/replica/replica.test.ts": {
    "sessions-are-not-in-the-tables": "the sealed meta covers the applied entries",
    "old-log-survives-a-snapshot-and-a-crash": "begins its log behind the snapshot",
    "snapshot-counts-before-it-is-durable": "until an installed snapshot is durable, the log stays and only",
    "reads-expire-by-the-leaders-clock":
      "a read that finds a key expired only by the clock waits for the log",
    "log-restarts-before-the-snapshot-is-durable":
      "until an installed snapshot is durable, the log stays and only",
    "leader-serves-expired-keys-during-transfer":
      "a former leader does not answer with a key that has expired by the",
    "deposed-leader-lets-its-writes-wait":
      "a leader that hears no majority steps down, and answers the writes in",
  },
  "src/replica/seal-tracker.test.ts": {
    "engine-drops-by-the-latest-log": "the time that all shards have passed is the earliest of their flushed",
    "removed-replica-is-sealed": "the seal of a removed replica does not count for its successor",
  },
  "src/storage/import/table-import.test.ts": {
    "import-goes-beneath-a-range-tombstone": "is declined, wherever that is",
    "import-goes-beneath-a-memtable": "is declined, wherever that is",
    "import-overtakes-the-memtable": "earlier unlogged writes are durable",
    "import-keeps-the-empty-spans": "a scan finds imported keys",
    "import-that-is-cancelled-late-stays": "cancelled at any moment",
    "cancelled-import-leaves-its-files": "cancelled at any moment",
    "import-waits-for-a-long-merge": "does not wait for a long merge",
    "tables-span-large-sections": "replacing large sections",
    "deletion-of-sections-moves-down-as-one-table": "replacing large sections",
    "sequence-numbers-of-an-import-are-used-again": "a write after a restart is newer",
  },
  "src/replica/snapshot/snapshot-exchange.test.ts": {
    "lost-snapshot-parts-go-unnoticed": "takes each part once and in order",
    "abandoned-stream-leaves-its-data": "has all entries in the inactive bank, and the group's state",
    "parts-lost-in-a-disconnect-are-not-resent": "still repeats parts shortly before it gives up",
    "part-is-dropped-before-its-acknowledgement": "repeats unacknowledged parts",
  },
  "src/replica/snapshot/snapshot-format.test.ts": {
    "snapshot-refuses-the-longest-key": "the longest key",
  },
  "src/replica/snapshot/snapshot-streams.test.ts": {
    "new-stream-continues-an-abandoned-one":
      "a repeated beginning of an old stream does not replace the current one",
  },
  "src/replica/state/keyspaces.test.ts": {
    "keyspace-id-is-reused": "a number cannot",
  },
  "src/replica/state/split-machine.test.ts": {
    "child-forgets-the-latest-deadline": "its keys may have deadlines",
    "parent-refuses-a-retry-over-several-shards":
      "the child answers a retry whose keys the split has separated, and",
    "wider-snapshot-is-accepted": "a wider one",
    "narrower-snapshot-leaves-the-upper-shards":
      "a narrower snapshot deletes the upper shards, and a wider one is",
  },
  "src/replica/state/group-data.test.ts": {
    "edit-keeps-its-revision": "each edit gives the key its revision",
    "edit-overtakes-a-batched-put": "puts and edits take effect in the order of the log",
    "edit-is-counted-twice": "the counter follows the edits",
  },
  "src/node/repair/repair-node.slow.test.ts": {
    "repair-keeps-chunks-of-different-ages": "a long string that lacks the newer version",
  },
  "src/replica/state/chunks/chunks.test.ts": {
    "put-leaves-chunks-behind": "replicas with different layouts match a model",
    "flush-leaves-chunks-behind": "replicas with different layouts match a model",
    "restart-forgets-the-shards-with-chunks": "replicas with different layouts match a model",
    "joined-value-survives-a-raft-snapshot": "a Raft snapshot replaces the value that was joined",
    "snapshot-reads-the-newest-chunks": "replicas with different layouts match a model",
    "chunks-below-level-10": "below level 10, a replica stores whole values",
  },
  "src/replica/write/executor.test.ts": {
    "splice-edits-an-expired-value": "transactions match a model",
    "watch-ignores-applied-splices": "an applied splice invalidates a watch token",
    "watched-keys-never-change": "an applied splice invalidates",
    "retry-causes-an-event": "the retry of a put logs nothing",
  },
  "src/replica/write/proposals.test.ts": {
    "answers-for-another-leaders-entry": "in the order of their commands",
  },
  "test/sim/cluster/busy-departures.slow.test.ts": {
    "stall-counts-as-giving-up":
      "on one node the writes of a client that closes at once run, after a stall of 1000",
  },
  "test/sim/cluster/busy-leader.slow.test.ts": {
    "long-work-sends-no-heartbeats": "a script that runs for longer than the election timeout",
    "leader-returns-no-write": "through a follower one script",
    "leader-returns-no-read": "on one node large reads",
    "coordinator-returns-nothing": "on one node scripts across groups",
    "write-of-unknown-outcome-is-returned": "a write whose response was lost runs once",
    "silent-line-keeps-its-batches": "in one group the majority is stalled",
    "all-evals-share-a-line": "on one node one script",
  },
  "test/sim/cluster/busy-subscribers.slow.test.ts": {
    "deliveries-ignore-the-budget": "through a follower a flood from MULTI loses",
  },
  "test/sim/cluster/large-steps.slow.test.ts": {
    "large-data-announces-no-pause": "a large step blocks for 5 s",
    "undone-step-takes-no-turn": "gets its turn between large writes",
    "large-steps-run-together": "one large step at a time",
  },
  "test/sim/cluster/comparison.test.ts": {
    "disputed-copy-is-deleted": "has differed without a majority",
  },
  "test/sim/cluster/damage.slow.test.ts": {
    "missing-data-is-forgotten-in-a-restart": "stays without data across a restart",
    "replica-without-data-serves-stale-reads": "a majority without data serves nothing",
    "leader-without-data-never-hands-over": "only a node without data and the dead leader",
    "replica-without-data-wins-no-election": "only a node without data and the dead leader",
    "skipped-entries-are-not-applied-after-the-snapshot": "one after the other",
    "snapshot-continues-after-its-parts-were-dropped": "in the middle of a snapshot",
    "log-base-is-not-updated": "knows the members and splits",
    "rebuilds-overlap": "one after the other",
    "rebuild-begins-without-an-intact-leader": "while the intact nodes are down",
    "damaged-learner-is-promoted": "a damaged learner",
    "last-intact-voter-is-dropped": "a group that shrinks",
    "differing-leader-sends-snapshots": "a leader whose data differs",
    "copy-of-a-damaged-page-is-committed": "a single node survives COPY",
    "damaged-key-stops-all-expiry": "still expires and evicts keys",
    "plain-write-fails-beside-intact-replicas": "1 groups a leader that meets damage in conditional writes",
    "stale-read-fails-beside-intact-replicas": "1 groups a leader that meets damage in stale reads",
    "old-files-are-not-kept": "one after the other",
    "old-files-are-deleted-early": "one after the other",
    "salvaged-node-passes-for-an-intact-one": "down during a salvage",
    "snapshot-replaces-the-last-copy": "down during a salvage",
    "snapshot-replaces-disputed-data": "a replica that has differed",
    "declined-snapshot-keeps-its-stream": "do not hold up those of another node",
    "lagging-node-misses-a-salvage": "keeps its data once",
    "last-copy-is-deleted": "its source may have been salvaged",
    "session-stores-the-response-to-damage": "1 groups a leader that meets damage in single writes",
    "damaged-leader-stays": "1 groups a leader that meets damage in reads",
  },
  "test/sim/cluster/long-steps.slow.test.ts": {
    "timeouts-run-during-a-pause": "through a follower a script of 25 s",
    "excuse-never-ends": "in its pause is replaced after 10 s",
    "node-does-not-rest": "waits for the end of a rest",
    "follower-ignores-a-pause": "in its pause causes no election",
    "leader-ignores-a-pause": "still counts for the majority",
    "gossip-ignores-a-pause": "in its pause causes no election",
    "runaway-gets-no-penalty": "on one node an endless script",
  },
  "test/sim/cluster/paused-peers.slow.test.ts": {
    "round-ignores-a-pause": "5000 ms into it",
    "round-ends-before-a-pause-is-announced": "100 ms into it",
    "change-of-metadata-ignores-a-pause": "waits for a voter in a long step",
  },
  "test/sim/cluster/pause-ends.slow.test.ts": {
    "large-entry-is-read-unannounced": "announces a pause before it reads",
    "leader-reads-a-large-entry-for-a-probe": "does not read a large entry for the probe",
  },
  "test/sim/cluster/stale-pops.slow.test.ts": {
    "old-pop-runs": "wait in the write queue for a stalled disk",
    "pop-does-not-age-in-a-socket": "through a follower pops that arrive during a long step",
    "slow-node-returns-every-pop": "from a disk that is always slow",
    "node-pops-before-it-reads-its-sockets": "while the client's node is",
    "long-steps-starve-pops": "through a follower a worker gets its jobs between long steps",
    "pop-waits-behind-a-large-request": "behind a large request on a slow link",
  },
  "test/sim/cluster/coordinator-failures.slow.test.ts": {
    "retry-changes-its-route": "is not repeated by the coordinator",
    "fence-overtakes-a-record": "a new coordinator finishes a committed batch",
    "coordinator-ignores-its-sessions": "a new coordinator finishes a committed batch",
    "coordinator-sends-no-fence": "releases the locks of a batch without a commit",
    "coordinator-does-not-wait-for-its-start": "a new coordinator finishes a committed batch",
    "batch-is-aborted-after-its-proposal": "while the coordinator's group has no majority",
    "commit-record-is-deleted-too-early": "a commit record outlasts its coordinator",
    "retry-joins-the-batch-of-its-first-attempt": "reaches the coordinator twice runs once",
    "split-drops-locks": "the child of a split takes the locks",
    "snapshot-without-locks": "survive a restart from flushed engines",
    "snapshot-without-commit-records": "survive a restart from flushed engines",
  },
  "test/sim/cluster/locks.slow.test.ts": {
    "guessed-key-is-not-locked": "a script locks the undeclared keys",
    "blind-write-takes-no-lock": "a script locks the undeclared keys",
    "pcall-hides-a-missing-page": "a script locks the undeclared keys",
    "batch-ignores-watched-keys": "fails if a watched key has changed",
    "batch-keeps-a-key-that-a-later-lock-outdates": "has expired by the time of a later lock",
    "late-lock-is-accepted": "arrives after its finish locks nothing",
    "repeated-lock-deletes-an-expired-key": "a late copy of a lock request",
    "finish-registers-no-waiter": "waits for keys of several groups is woken",
    "expiry-deletes-a-locked-key": "expiry skips locked keys",
    "expiry-forgets-a-locked-key": "expiry skips locked keys",
    "read-ignores-locks": "reads and scans wait for a batch",
    "scan-ignores-locks": "reads and scans wait for a batch",
    "pcall-hides-a-lock": "reads and scans wait for a batch",
    "draft-ignores-a-lock": "a collection that the leader keeps in memory",
    "write-overtakes-one-that-waits-for-a-lock": "does not overtake an earlier write of its key",
    "double-read-ignores-deletes": "MGET finds a value that moves away",
    "write-overtakes-an-undeclared-key": "keep their order on the undeclared key of a script",
  },
  "test/sim/cluster/overlapping-batches.test.ts": {
    "lock-overtakes-a-finish": "a lock request that overtakes the finish",
    "batches-starve-a-read": "reads and writes of a key get their turn",
  },
  "test/sim/cluster/parked-writes.test.ts": {
    "deposed-leader-proposes-a-parked-write": "a deposed leader refuses its parked writes",
    "parked-write-stays-with-the-parent": "a parked write moves to the new group",
  },
  "test/sim/cluster/page-caches.test.ts": {
    "draft-survives-a-rollback": "after a transaction was rolled back",
    "draft-survives-a-term": "after another node has led meanwhile",
    "draft-survives-a-flush": "after it was copied, flushed and written again",
  },
  "src/replica/write/field-expiry.test.ts": {
    "field-expiry-forgets-a-hash": "the limit on removals holds for all hashes together",
    "field-expiry-keeps-its-row": "with caches of 4096 pages, expiring fields match",
    "field-expires-by-the-leaders-clock": "a read waits for the log if a field has expired",
    "hash-outlives-its-last-field": "a hash whose fields have all expired",
    "edited-field-deadline-is-not-noted": "the group knows its latest deadline",
  },
  "src/replica/read/read-transaction.test.ts": {
    "read-uses-a-pending-draft": "that another leader has overtaken",
    "read-uses-a-newer-draft": "a paused read keeps its view",
    "read-uses-a-damaged-draft": "the edits of a command that has failed",
    "paused-cursor-holds-a-page-of-a-draft": "a paused read keeps its view",
  },
  "src/replica/write/drafts.test.ts": {
    "evicted-draft-loses-its-pending-writes": "the pending writes of an evicted draft",
    "rollback-leaves-drafted-writes-unindexed": "the rollback of a deletion",
    "evicted-page-loses-its-pending-edits": "the pending edit of an evicted page",
    "buffer-of-a-cached-page-is-reused": "a draft that is evicted while a command uses it",
    "watch-ignores-drafts": "breaks a watch",
    "scan-ignores-drafts": "a scan sees a deadline",
    "damaged-draft-hides-its-pending-writes": "a command that fails between its edits",
    "replaced-draft-is-indexed-late": "a scan does not repeat",
    "draft-grows-without-a-charge": "a draft is charged as it grows",
    "drafts-exceed-their-memory": "groups share one bounded cache",
  },
  "src/replica/write/write-transaction.test.ts": {
    "draft-survives-a-restore": "a step of a restore makes the leader forget",
    "draft-survives-a-put": "with caches of 4096 pages, collections match",
    "draft-has-its-old-deadline": "with caches of 4096 pages, collections match",
    "draft-never-expires": "with caches of 4096 pages, collections match",
    "damaged-draft-is-used-again": "with caches of 4096 pages, collections match",
    "overlay-repeats-an-applied-edit": "with caches of 8 pages, collections match",
    "long-collection-leaves-pages": "the deletion of a long collection",
  },
  "src/storage/compaction/compaction-job.test.ts": {
    "tombstone-is-dropped-too-early": "an expired value still hides older versions",
  },
  "src/storage/compaction/garbage-timer.test.ts": {
    "range-delete-is-forgotten": "an idle store gives its space back soon after all ranges are deleted",
  },
  "src/storage/lsm-edits.test.ts": {
    "edit-ignores-the-newest-snapshot": "each snapshot and each open iterator keeps its version",
    "edit-keeps-its-sequence-number": "each snapshot and each open iterator keeps its version",
    "edit-grows-beyond-its-place": "random edits of neighboring values",
    "edits-cause-no-seal": "edits of one value take no memory",
    "edit-stays-in-an-empty-span": "a scan finds a key that an earlier scan has found expired",
  },
  "src/storage/lsm.test.ts": {
    "table-directory-is-not-synced": "a flush on a full disk is repeated",
  },
  "src/storage/recovery.test.ts": {
    "table-is-not-synced": "a crash at any operation of such a recovery",
    "table-is-deleted-before-its-manifest-edit-is-durable":
      "a dropped table survives a start with a power loss while the edit",
  },
  "test/node/across-groups-strain.slow.test.ts": {
    "lone-voter-ignores-locks": "a group with one voter answers no GET",
  },
  "test/node/restore-state.slow.test.ts": {
    "restore-uses-collection-ids-again":
      "revisions continue above the time in microseconds, and above those of",
  },
  "test/node/transactions.test.ts": {
    "transaction-checks-only-one-read":
      "a body that only reads, and returns on inconsistent values, runs again",
  },
  "test/node/watch.slow.test.ts": {
    "other-groups-interrupt-a-long-transaction":
      "groups are listed one at a time, and other groups wait for the rest",
  },
  "test/backup/across-groups.slow.test.ts": {
    "backup-does-not-wait-for-its-archive": "a backup completes a transaction between its snapshots",
  },
  "test/sim/cluster/archived-batches.test.ts": {
    "archive-uses-the-time-of-the-entry": "is not complete beyond a part that it lacks",
    "archive-ignores-locks": "is not complete beyond a part that it lacks",
    "lagging-archive-ignores-released-locks": "is not complete beyond a part that it lacks",
    "commit-ignores-the-times-of-locks": "the writes of a key keep their order in time",
    "finish-keeps-the-log-time": "the writes of a key keep their order in time",
  },
  "test/sim/cluster/stalled-locks.slow.test.ts": {
    "recovery-leaves-locks": "has missed the end of a transaction loses its part and its lock",
  },
  "test/sim/cluster/blocked-client.test.ts": {
    "waiter-ignores-a-new-leader": "blocked at a follower",
  },
  "test/sim/cluster/clocks.slow.test.ts": {
    "leader-stamps-entries-with-its-own-clock": "a leader whose clock is a day ahead",
  },
  "test/sim/cluster/feed-pages.test.ts": {
    "page-ends-inside-a-transaction": "ends inside a transaction",
    "compaction-leaves-a-gap-of-one-entry": "refuses the entry before it",
  },
  "test/sim/cluster/leaderless-damage.slow.test.ts": {
    "unreadable-record-counts-as-missing": "an unreadable record does not count as a missing one",
    "unreadable-request-is-not-forwarded": "the write that discovers the damage",
    "blocked-engine-fails-writes": "whose damage blocks its compactions",
    "copy-falls-through-damage-to-older-rows": "a key whose purged deletion",
    "readable-rows-are-not-copied": "hands over a sloppy write",
    "copy-lacks-the-index-of-tombstones": "a tombstone whose index entry was lost",
    "refilling-replica-answers-reads": "counts toward no read quorum until it has heard",
    "refilling-replica-answers-scans": "counts toward no read quorum until it has heard",
    "refilling-replica-coordinates": "coordinates no scan of a backup",
    "refilling-replica-counts-toward-repairs": "replica does not count the refilling one",
    "refilling-replica-leads-repairs": "replica does not count the refilling one",
    "refill-asks-only-one-voter": "counts toward no read quorum until it has heard",
    "refill-skips-a-voter-that-is-down": "counts toward no read quorum until it has heard",
    "refill-waits-for-a-removed-voter": "a voter that the operator has removed",
    "refill-waits-for-a-damaged-voter": "damaged replicas restore each other",
    "partial-refill-deletes-the-old-files": "a voter that the operator has removed",
    "rebuild-stops-the-quorum": "a rebuild that would stop the quorum",
    "rebuild-begins-without-an-intact-replica": "damaged replicas restore each other",
    "closed-engine-waits-for-the-grant": "an engine that does not open needs no grant",
    "lost-engine-passes-for-a-new-one": "an engine that has lost the files",
    "hidden-rows-are-deleted": "a lost table hides a record",
    "unsearched-table-is-deleted": "only if it cannot search it",
    "unopened-engine-is-deleted": "an engine that has lost the files",
    "interrupted-replacement-loses-the-copy": "survives a power loss at each disk operation",
    "rebuilt-node-keeps-its-actor": "writes siblings as a new actor",
    "rebuild-abandons-open-requests": "requests that are in flight when the rebuild begins",
  },
  "test/sim/cluster/leaderless-replicas.slow.test.ts": {
    "other-replicas-are-given-up-when-enough-have-answered": "gets a hint",
    "new-replica-votes-without-data": "a learner gets its vote only after a repair has given it the records",
    "old-replicas-leave-before-the-new-ones-have-merged":
      "the former voters stay until the members of the joint configuration",
    "given-up-replica-keeps-its-data": "a node deletes the records of a replica that it has given up",
    "initial-replica-deletes-its-records-after-a-restart":
      "an initial replica keeps its records across a restart, although its",
    "returned-replica-trusts-outdated-members": "a replica that returns",
    "increment-is-repeated": "does not repeat an increment",
    "repeated-write-counts-as-not-done": "does not repeat an increment",
    "draining-node-keeps-its-replicas": "deletes the records of a replica",
  },
  "test/sim/cluster/leases.test.ts": {
    "lease-survives-a-pause": "a pause that the monotonic clock does not see ends the lease",
  },
  "test/sim/cluster/paused-coordinator.test.ts": {
    "late-attempt-is-stamped-as-a-new-write": "a paused node does late",
    "given-up-attempt-may-win": "a paused node does late",
  },
  "test/sim/cluster/follower-reads.test.ts": {
    "follower-read-misses-a-received-entry": "a pipeline finds each acknowledged write",
    "follower-read-misses-a-locked-write": "GET after a write across groups",
    "each-read-waits-for-a-silent-leader": "only the first read waits",
    "follower-read-fails-after-a-split": "GET a succeeds if the group splits",
    "follower-asks-for-one-commit-only": "a follower asks again",
  },
  "test/sim/cluster/read-marks.test.ts": {
    "deposed-leader-accepts-a-mark": "a deposed leader ignores the mark of a later term",
    "relay-passes-a-mark-on": "a relay does not pass on the mark of a learner",
    "learner-confirms-a-read": "the mark of a learner does not count",
    "two-of-five-voters-confirm-a-read": "a leader and one follower are no majority of five voters",
    "mark-counts-during-a-change-of-members": "a mark does not count during a change of members",
    "mark-has-the-term-of-the-parent": "after a split, a mark has the term of the child",
    "child-accepts-a-mark-of-its-parent": "a child ignores the mark of a follower that has missed the split",
    "new-leader-accepts-a-mark": "a new leader ignores marks until it has committed an entry",
  },
  "test/sim/cluster/read-probes.test.ts": {
    "deposed-leader-accepts-a-probe": "a deposed leader does not answer",
    "fast-path-misses-an-unapplied-entry": "a confirmed read waits for an entry that is committed",
    "fast-path-uses-an-expired-lease": "a read with a lease takes the fast path",
    "later-read-uses-the-connections-probe": "confirmation does not cover a read that arrives later",
    "later-read-is-handed-over-as-confirmed": "a read that arrives later does not join",
    "confirmation-outlasts-an-ordinary-command": "a command on the ordinary path ends",
  },
  "src/redis/commands/ranges.test.ts": {
    "range-writes-the-reference-of-a-long-key": "after SADD of long items",
    "range-writes-the-reference-of-a-long-value": "after RPUSH of long items",
    "long-range-delays-short-reads": "long ranges wait for the time of pipelines",
    "listing-shows-expired-fields": "the listings of a hash skip its expired fields",
    "search-skips-long-fields": "each field of a compact hash is found",
  },
  "src/replica/read/confirmation.test.ts": {
    "probe-outlives-the-leadership": "an answer does not count after a change to",
    "probe-confirms-a-later-read": "a probe does not confirm a read that arrives after it has left",
    "one-answer-of-five-voters-suffices": "five voters need the answers of two distinct others",
    "former-voter-answers-a-probe": "an answer counts in the configuration at its arrival",
    "fast-path-without-data": "a leader that lacks its data answers nothing at once",
    "fast-path-while-suspended": "a leader that is suspended answers nothing at once",
    "fast-path-before-a-repeated-split": "a leader that must repeat a split answers nothing at once",
  },
  "test/sim/cluster/read-series.test.ts": {
    "later-read-joins-a-series": "a read that arrives after its batch has left needs another round",
    "series-is-confirmed-for-all-groups": "a scan needs a round in each group",
  },
  "test/sim/cluster/receipt-settlements.slow.test.ts": {
    "node-confirms-before-sending": "a restarted node",
    "stopping-node-drops-its-settlements": "a node that stops first confirms",
    "new-leader-returns-receipts-at-once": "a new leader waits",
    "node-confirms-right-after-a-pause": "resumes from a pause",
    "receipt-of-a-slow-reader-is-not-renewed": "reads slowly",
    "receipt-ids-are-reused-after-a-restart": "a restarted node",
  },
  "test/sim/cluster/redelivery.slow.test.ts": {
    "settlement-ignores-locks": "a confirmation waits until the key's group has stored the receipt",
    "return-uses-the-wrong-end": "a pop is undone soon",
    "return-wakes-no-client": "wake a waiting client",
    "restarted-leader-overlooks-receipts": "receipts outlast a restart",
    "split-forgets-receipts": "receipts outlast a restart",
    "return-ignores-locks": "a return waits for the transaction",
    "batch-returns-no-receipts": "the coordinator locks all the time",
    "flush-keeps-receipts": "a flush deletes receipts",
  },
  "test/sim/cluster/split-deadline.test.ts": {
    "expired-request-causes-a-split": "cannot be withdrawn",
    "split-request-expires-by-a-disputed-clock": "far ahead",
  },
  "test/sim/cluster/slow-links.slow.test.ts": {
    "queued-snapshot-part-is-sent-again": "a part of a snapshot that takes seconds",
    "queued-record-is-sent-again": "20 Mbit/s a leaderless write of 8 MB",
    "heartbeat-waits-behind-the-kernels-buffer": "20 Mbit/s a write of 8 MB",
  },
  "test/sim/cluster/successors.slow.test.ts": {
    "leadership-goes-to-a-voter-that-is-cut-off": "a partial cut among five voters with priorities 2 and 1",
  },
  "test/sim/cluster/splits.slow.test.ts": {
    "split-forgets-dependents": "the child deletes the keys that got their deadline in the parent",
    "child-uses-bank-0": "the child of a parent that was installed from a snapshot finds its",
    "later-leader-inherits-the-term-of-the-split": "a later term",
    "parent-executes-writes-after-it-proposed-a-split":
      "a write that arrives behind the entry of a split goes to the child",
    "parent-answers-a-read-of-the-child": "refuses a read",
    "parent-compacts-before-the-split-is-recorded":
      "the parent keeps the entry of an unrecorded split for a member that",
    "members-change-before-the-split-is-recorded":
      "a leader changes no members until the metadata has the split",
    "removed-parent-deletes-its-former-range": "the removal of a parent leaves the data of its child",
    "replica-is-removed-before-its-split-is-flushed": "removes neither",
    "replica-is-removed-during-a-replay": "replays a split",
    "snapshot-is-accepted-during-a-replay": "replays a split",
    "child-is-built-while-the-parent-covers-it":
      "a node creates no child from the metadata while its parent still has",
    "group-splits-in-a-joint-configuration": "joint configuration",
    "empty-child-refuses-to-vote": "elects a leader",
    "empty-child-campaigns": "does not campaign",
    "later-members-of-the-parent-count-for-the-child": "unapplied split",
    "members-change-before-the-split-is-applied": "changes no members",
    "parent-announces-its-term-for-the-child": "does not announce its term",
  },
};

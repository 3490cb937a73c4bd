import type { JSX } from "preact";
import type { EngineStatus } from "../../../protocol/messages.ts";
import { bytes } from "../../health/figures.ts";
import { Bar, Card, type Row, Stat, Table } from "../controls.tsx";
import { count, share } from "../format.ts";

/** The default size of a full memtable. */
const SCALE_BYTES_MIN = 32 * 2 ** 20;
const COLUMNS = [
  { name: "Level" },
  { name: "", class: "grow" },
  { name: "Size", class: "number" },
  { name: "Tables", class: "number" },
  { name: "Lookups", class: "number" },
];

/**
 * An LSM tree: its levels from the memtable down, and what flushes, compactions, cache and filters have done
 * since the node started.
 */
export function Engine({ engine }: { readonly engine: EngineStatus }): JSX.Element {
  const { blockCacheHits, filterChecks, filterNegatives, levels, memtableBytes, sealedMemtables } = engine;
  const largest = Math.max(SCALE_BYTES_MIN, memtableBytes, ...levels.map((level) => level.bytes));
  const rowOf = (name: string, size: number, ...counts: readonly number[]): Row => ({
    key: name,
    cells: [
      name,
      <Bar key="bar" fraction={size / largest} />,
      size === 0 ? "empty" : bytes(size),
      ...counts.map(count),
    ],
  });
  const rows = [rowOf("Memtable", memtableBytes)];
  for (let first = 0; first < levels.length; first++) {
    const { tables, bytes: size, reads } = levels[first]!;
    // Empty levels that follow each other share a row.
    let last = first;
    while (tables === 0 && levels[last + 1]?.tables === 0) last++;
    const name = last === first ? `Level ${first}` : `Levels ${first}–${last}`;
    rows.push(tables === 0 ? rowOf(name, 0) : rowOf(name, size, tables, reads));
    first = last;
  }
  return (
    <Card title={`LSM tree of the ${engine.name === "raft" ? "Raft" : engine.name} keyspaces`}>
      <div class="columns wide-first">
        <Table class="levels" columns={COLUMNS} rows={rows} />
        <dl class="stats compact">
          <Stat label="Flushes" note={`${sealedMemtables} waiting`}>
            {count(engine.flushes)}
          </Stat>
          <Stat label="Compactions" note={`${bytes(engine.compactionDebt)} to do`}>
            {count(engine.compactions)}
          </Stat>
          <Stat label="Block cache hits" note={`${bytes(engine.blockCacheBytes)} cached`}>
            {share(blockCacheHits, blockCacheHits + engine.blockCacheMisses)}
          </Stat>
          <Stat label="Bloom filter skips" note={`of ${count(filterChecks)} checks`}>
            {share(filterNegatives, filterChecks)}
          </Stat>
          <Stat label="Write amplification" note="per byte flushed">
            {engine.writeAmplification.toFixed(1)}×
          </Stat>
        </dl>
      </div>
    </Card>
  );
}

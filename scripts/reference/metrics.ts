/** `metrics.md`: the metrics that a node serves. */
import { LABELS } from "../../src/node/metrics/metric.ts";
import { METRICS } from "../../src/node/metrics/metrics.ts";
import { anchor, blocks, code, list, table, text } from "./markdown.ts";

const INTRODUCTION = `# Metrics

A node with \`--http-port\` serves these metrics at \`/metrics\`, in the text format of Prometheus. [Monitoring](../monitoring.md) explains how to collect them, and describes the alerts.
The [glossary](../internals/glossary.md) defines terms such as keyspace, shard, Raft group and voter.

- Each node reports its own view, so scrape every node. A metric about "the Raft groups that this node leads" covers only a part of the cluster.
- A value that does not apply is left out. For example, a node without TLS reports no certificate.
- A counter starts at 0 when the node starts.
- A histogram has the series \`_bucket\`, \`_sum\` and \`_count\`. The bounds of its buckets double from 64 microseconds to 8.4 seconds.
- No label holds a key, a user or a shard.`;

export function metricsPage(): string {
  return blocks(
    INTRODUCTION,
    "The metrics are grouped by subject:",
    list([...Object.keys(METRICS), "Labels"].map((heading) => `[${heading}](#${anchor(heading)})`)),
    ...Object.entries(METRICS).flatMap(([heading, metrics]) => [
      `## ${heading}`,
      table(
        ["metric", "type", "labels", "meaning"],
        metrics.map(({ name, type, labels, help }) => [
          code(name),
          type,
          labels.map(code).join(", "),
          text(help),
        ]),
      ),
    ]),
    "## Labels",
    table(
      ["label", "meaning"],
      Object.entries(LABELS).map(([label, meaning]) => [code(label), text(meaning)]),
    ),
  );
}

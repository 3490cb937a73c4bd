/** Rules that keep the workloads on the harness. */
import { expect, test } from "bun:test";
import { isTest, sourceFiles } from "./source-files.ts";

const files = sourceFiles(["bench"]).filter(({ path }) => !isTest(path));

test.each([
  ["starts servers", /new NodeProcess|\b(TestCluster|withCluster|startPeer|startPrograms)\b/, []],
  // The workers of job queues are clients, which that workload supervises.
  ["spawns processes", /\bBun\.(spawn|\$)|node:child_process/, ["bench/queues/application.ts"]],
  ["reads what a process uses", /\/proc\/|\b(cpuSeconds(Of)?|residentBytes|loopCpuMs)\(/, []],
  ["lays out tables", /\bplainTable\b/, []],
])("only the harness %s", (_, pattern, exceptions) => {
  const paths = files.filter(({ text }) => pattern.test(text)).map(({ path }) => path);
  expect(paths.filter((path) => path.startsWith("bench/harness/"))).not.toBeEmpty();
  expect(paths.filter((path) => !path.startsWith("bench/harness/"))).toEqual([...exceptions]);
});

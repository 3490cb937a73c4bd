/** The node program of the previous release. */
import { join } from "node:path";
import { RUN_DIRECTORY } from "../support/programs.ts";
import { sharedDirectory } from "../support/shared-directory.ts";
import { type ReleasedSource, releasedSources } from "./earlier-release.ts";

type ReleasedNode = ReleasedSource & {
  /** The entry file or the executable of a node, for `NodeProcess.start`. */
  readonly main: string;
};

/** Like `releasedSources`, for tests that start nodes. */
export async function releasedNodes(): Promise<ReleasedNode[]> {
  const nodes: ReleasedNode[] = [];
  for (const source of await releasedSources()) nodes.push({ ...source, main: await mainOf(source) });
  return nodes;
}

/** Compiles the node if a whole run can use the executable, which starts several times faster. */
async function mainOf({ root, commit }: ReleasedSource): Promise<string> {
  const entry = join(root, "src/bin/node.ts");
  if (RUN_DIRECTORY === undefined) return entry;
  const { path } = await sharedDirectory(`node-${commit}`, async (directory) => {
    const worker = await Bun.build({
      entrypoints: [join(root, "src/bin/background-worker.ts")],
      target: "bun",
    });
    await Bun.build({
      entrypoints: [entry],
      target: "bun",
      format: "esm",
      bytecode: true,
      define: { WORKER_SOURCE: JSON.stringify(await worker.outputs[0]!.text()) },
      compile: { outfile: join(directory, "node") },
    });
  });
  return join(path, "node");
}

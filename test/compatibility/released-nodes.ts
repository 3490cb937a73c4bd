/** The node programs of released versions. */
import { join } from "node:path";
import { RUN_DIRECTORY } from "../support/programs.ts";
import { sharedDirectory } from "../support/shared-directory.ts";
import { type Release, type ReleasedSource, releasedSources } from "./earlier-release.ts";

type ReleasedNode = ReleasedSource & {
  /** The entry file or the executable of a node, for `NodeProcess.start`. */
  readonly main: string;
};

/** Like `releasedSources`, for tests that start nodes. */
export async function releasedNodes(releases?: readonly Release[]): Promise<ReleasedNode[]> {
  const nodes: ReleasedNode[] = [];
  for (const source of await releasedSources(releases)) nodes.push({ ...source, main: await mainOf(source) });
  return nodes;
}

/** Compiles the node if a whole run can use the executable, which starts several times faster. */
async function mainOf({ root, commit, nodeFile, version }: ReleasedSource): Promise<string> {
  const entry = join(root, nodeFile);
  // Version 0.1.0 finds the program of its background thread only among its source files.
  if (RUN_DIRECTORY === undefined || version === "0.1.0") return entry;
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

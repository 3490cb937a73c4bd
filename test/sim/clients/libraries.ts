/** The versions of the client library that simulated clients can use. */
import { join } from "node:path";
import { Client } from "../../../src/client/cluster-client.ts";
import { FlotillaError } from "../../../src/client/errors.ts";
import { RELEASES, unpack } from "../../compatibility/earlier-release.ts";

export interface Library {
  readonly Client: Pick<typeof Client, "open">;
  readonly FlotillaError: typeof FlotillaError;
}

export const THIS_LIBRARY: Library = { Client, FlotillaError };

const loaded = new Map<string, Library>();

/** Loads the library of a release from the history of this repository, once per process. */
export async function releasedLibrary(version: string): Promise<Library> {
  if (loaded.has(version)) return loaded.get(version)!;
  using source = await unpack(RELEASES.find((release) => release.version === version)!);
  if (source === undefined)
    throw new Error(`cannot load the client library ${version}: this clone lacks its commit`);
  const { Client } = await import(join(source.root, "src/client/cluster-client.ts"));
  const { FlotillaError } = await import(join(source.root, "src/client/client.ts"));
  loaded.set(version, { Client, FlotillaError });
  return { Client, FlotillaError };
}

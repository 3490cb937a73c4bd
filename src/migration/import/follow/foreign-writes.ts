/**
 * Finds what other clients have changed in the copy. The source must be quiet, and the copy must have caught
 * up.
 */
import { quoteKey } from "../../../../protocol/quote-key.ts";
import type { Client } from "../../../client/cluster-client.ts";
import { bytesOfName, nameOfBytes } from "../../../lib/bytes.ts";
import { askerOf, describeIndex, indexNames } from "../../index-info.ts";
import type { Job } from "../../job.ts";
import { ClusterStore } from "../../mirror/cluster-store.ts";
import { compareStores } from "../../mirror/compare.ts";
import { RedisStore } from "../../mirror/redis-store.ts";
import { predicateOf } from "../../verdict-text.ts";
import { keyspaceOf } from "../redis/found-items.ts";
import { librariesOf } from "../redis/redis-server.ts";
import type { Source } from "./source.ts";

/** For a cluster that has accepted the writes of other clients. */
export async function compareCopy(job: Job, client: Client, source: Source): Promise<void> {
  using redis = await RedisStore.open(job, source);
  await compareStores(
    job,
    { redis, cluster: new ClusterStore(job, client) },
    undefined,
    async (difference) => {
      const kind = difference.kind === "unreadable" ? "unchecked" : "altered";
      const predicate = predicateOf(difference);
      if ("key" in difference)
        job.omissions.add(
          kind,
          { keyspace: keyspaceOf(difference.database), key: difference.key },
          `it ${predicate}`,
        );
      else
        job.omissions.add(
          kind,
          {},
          `the function library ${quoteKey(bytesOfName(difference.library))} ${predicate}`,
        );
    },
  );
}

/** A read-only cluster still accepts changes of its functions. */
export async function compareLibraries(job: Job, client: Client, source: Source): Promise<void> {
  const copied = new Set((await new ClusterStore(job, client).libraries()).values().map(nameOfBytes));
  const wanted = new Set<string>();
  for (const primary of source.primaries.keys()) {
    using link = await source.connect(primary);
    for (const item of await librariesOf(link)) {
      if (item.kind === "library") wanted.add(nameOfBytes(item.code));
      // A source without functions needs no permission to list them.
      else if (item.kind === "refused")
        return copied.size === 0 ? undefined : job.omissions.add("unchecked", {}, item.reason);
    }
  }
  if (copied.symmetricDifference(wanted).size > 0)
    job.omissions.add(
      "altered",
      {},
      "the functions differ from those of the source; flotilla compare names the libraries",
    );
}

/** A client may have dropped an index. The import has already named those that the cluster has refused. */
export async function findMissingIndexes(job: Job, client: Client, source: Source): Promise<void> {
  if (job.omissions.count("indexes") > 0) return;
  const copied = await indexNames(askerOf(job, client));
  for (const index of await source.indexes({ ...job, warn: () => undefined }))
    if (index.kind === "index" && !copied.includes(index.name))
      job.omissions.add("indexes", {}, `${describeIndex(index.name)} is missing from the cluster`);
}

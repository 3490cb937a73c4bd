import { USE } from "../memory/uses.ts";
import { DEFAULT_INDEX_MEMORY, type NodeIndexes } from "../replica/search/node-indexes.ts";
import type { Services } from "./services.ts";

/**
 * Gives the codes of vector sets the memory for search that the indexes leave. Call the result about once a
 * second, so that the codes give way to indexes that grow.
 */
export function shareSearchMemory(services: Services, indexes: NodeIndexes): () => void {
  const { ownBytes, bytesMax } = services.options.indexMemory ?? DEFAULT_INDEX_MEMORY;
  const codes = services.server.vectorCodes;
  services.memory.gauge(USE.searchIndexes, () =>
    Math.max(0, codes.bytes - Math.max(0, ownBytes - indexes.bytes)),
  );
  const maintain = (): void => codes.maintain(services.env.clock.nowMs(), bytesMax - indexes.bytes);
  maintain();
  return maintain;
}

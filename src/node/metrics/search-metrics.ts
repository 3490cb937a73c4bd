import { counter, gauge, type Metric } from "./metric.ts";

export const SEARCH_METRICS: readonly Metric[] = [
  gauge(
    "flotilla_search_indexes",
    "Search indexes of the cluster.",
    ({ status }) => status.search?.indexes ?? 0,
  ),
  gauge(
    "flotilla_search_memory_bytes",
    "Memory that the search indexes of the node's replicas use.",
    ({ status }) => status.search?.bytes ?? 0,
  ),
  gauge(
    "flotilla_search_memory_missing_bytes",
    "An estimate of the memory that the search indexes lack. Above 0, searches are slow.",
    ({ status }) => status.search?.missingBytes ?? 0,
  ),
  gauge(
    "flotilla_search_building",
    "Indexes that the node is building, counted once for each replica. Searches wait for their leaders' builds.",
    ({ status }) => status.search?.building ?? 0,
  ),
  counter(
    "flotilla_searches_total",
    "Searches that the node has begun as the leader of a group.",
    ({ components }) => components.searches.begun,
  ),
];

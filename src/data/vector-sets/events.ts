/** As in Redis, the commands of vector sets publish no keyspace notifications. */
export const VECTOR_SET_EVENTS = {
  vadd: { type: "vectorset", class: undefined },
  vrem: { type: "vectorset", class: undefined },
  vsetattr: { type: "vectorset", class: undefined },
  "vectorset.loadchunk": { type: "vectorset", class: undefined },
} as const;

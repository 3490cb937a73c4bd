/** The rows of `../events.ts` for time series. */
const OF_MODULE = { type: "timeseries", class: "d" } as const;
const GENERIC = { type: "timeseries", class: "g" } as const;
const UNPUBLISHED = { type: "timeseries", class: undefined } as const;

export const TIME_SERIES_EVENTS = {
  "ts.create": OF_MODULE,
  "ts.alter": OF_MODULE,
  "ts.add": OF_MODULE,
  "ts.add:dest": OF_MODULE,
  "ts.del": OF_MODULE,
  "ts.createrule:src": OF_MODULE,
  "ts.createrule:dest": OF_MODULE,
  "ts.deleterule:src": OF_MODULE,
  "ts.deleterule:dest": OF_MODULE,
  "ts.incrby": GENERIC,
  "ts.decrby": GENERIC,
  /** A late sample or a deletion in its source has changed a destination. */
  "ts.recompute": UNPUBLISHED,
  /** RENAME or COPY has changed the rules. */
  "ts.relink": UNPUBLISHED,
  "timeseries.loadchunk": UNPUBLISHED,
} as const;

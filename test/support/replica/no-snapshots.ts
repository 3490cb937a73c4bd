import type { ScanSnapshots } from "../../../src/replica/read/scan-snapshots.ts";

/** For tests that take no snapshots for scans. */
export const NO_SNAPSHOTS: Pick<ScanSnapshots, "open" | "renew" | "shortenLease"> = {
  open: () => {
    throw new Error("this test takes no snapshots for scans");
  },
  renew: () => undefined,
  shortenLease: () => {},
};

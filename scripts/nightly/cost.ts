/** The stage `cost`: each row of that workload is a check, which passes with the verdict `ok`. */
import type { verdictOf } from "../../bench/cost/judgment.ts";
import { rowNames } from "../../bench/cost/rows.ts";
import { RELEASES } from "../../test/compatibility/earlier-release.ts";
import type { Checks } from "./progress.ts";
import { resultsOf } from "./results.ts";

interface JudgedRow {
  readonly row: string;
  readonly verdict: ReturnType<typeof verdictOf>;
}

export function costChecks(run: typeof resultsOf<JudgedRow> = resultsOf): Checks {
  return {
    names: rowNames,
    run: async (names, done) => {
      const baselines = baselinesOf(RELEASES.map(({ version }) => version)).join();
      const rows = `^(${names.map(RegExp.escape).join("|")})$`;
      const args = [
        "bench/bench.ts",
        "cost",
        "--verdicts",
        "--no-redis",
        "--baselines",
        baselines,
        "--rows",
        rows,
      ];
      // An unsteady machine says nothing about the commit, so such a row remains to be run.
      for await (const { row, verdict } of run("row", args))
        if (verdict !== "cannot judge") done(row, verdict === "ok");
    },
  };
}

/** All releases from 0.9.0 on, so that small losses cannot add up. Until there is one, the newest release. */
export function baselinesOf(versions: readonly string[]): string[] {
  const baselines = versions.filter((version) => Bun.semver.satisfies(version, ">=0.9.0"));
  return baselines.length > 0 ? baselines : versions.slice(-1);
}

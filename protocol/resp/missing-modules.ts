/** The parts of Redis' modules that Flotilla lacks, and their commands. */
const MISSING: Readonly<Record<string, RegExp>> = {
  "time series": /^TS\./i,
  "vector sets": /^V(ADD|CARD|DIM|EMB|[GS]ETATTR|INFO|ISMEMBER|LINKS|RANDMEMBER|RANGE|REM|SIM)$/i,
};

/** Returns a sentence for the error of an unknown command, if Redis has the command in a module. */
export function missingModuleNote(command: string): string | undefined {
  const subject = Object.keys(MISSING).find((name) => MISSING[name]!.test(command));
  return subject && `(Flotilla does not have the Redis module for ${subject})`;
}

/** The file `scrub.json`: when the last pass of the scrub ended, and how far the current one is. */
import type { CompletedScrub } from "../../../protocol/client/scrub-status.ts";
import { type Env, FileError } from "../../env/env.ts";
import { StartError } from "../../settings/start-error.ts";
import { readJson, writeJson } from "../membership/checked-json.ts";
import type { StoreName } from "./damage-record.ts";

const FILE = "scrub.json";
const FORMAT = 1;

/** Also has the results of the pass so far. */
export interface ScrubPosition extends Omit<CompletedScrub, "endedMs"> {
  /** The pass is done with the earlier stages, and with this stage's files or shards below `next`. */
  readonly stage: StoreName | "replicas";
  readonly next: number;
}

export interface ScrubState {
  readonly last?: CompletedScrub | undefined;
  readonly position?: ScrubPosition | undefined;
}

type StateEnv = Pick<Env, "fs" | "log">;

/** Losing this state only repeats a pass. So an unreadable file counts as missing. */
export function readScrubState({ fs, log }: StateEnv, directory: string): ScrubState {
  const path = `${directory}/${FILE}`;
  try {
    if (!fs.exists(path)) return {};
    const { format, ...state } = readJson<ScrubState & { format: number }>(fs, path);
    return format === FORMAT ? state : {};
  } catch (error) {
    if (!(error instanceof StartError || error instanceof FileError)) throw error;
    log.warn(`cannot read ${FILE}, so the scrub starts over`, { error });
    return {};
  }
}

/** Only warns if the disk refuses the file. */
export function writeScrubState({ fs, log }: StateEnv, directory: string, state: ScrubState): void {
  try {
    writeJson(fs, directory, FILE, { format: FORMAT, ...state });
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    log.warn(`cannot save ${FILE} now`, { error });
  }
}

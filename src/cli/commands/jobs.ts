/** The long commands that move data into and out of a cluster. */
import type { Command, JobAction } from "../command.ts";

export const JOB_COMMANDS: readonly Command<JobAction>[] = [];

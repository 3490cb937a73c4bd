/** The table of all commands, for the REPL and for `flotilla`, in the order in which help lists them. */

import type { Action, Command, JobAction } from "./command.ts";
import { AUTO_SPLIT_COMMAND } from "./commands/auto-split.ts";
import { DOCTOR_COMMAND } from "./commands/doctor.ts";
import { EXPIRY_COMMANDS } from "./commands/expiry.ts";
import { JOB_COMMANDS } from "./commands/jobs.ts";
import { KEY_COMMANDS } from "./commands/keys.ts";
import { KEYSPACE_COMMANDS } from "./commands/keyspaces.ts";
import { CLEAR_FAILURE_COMMAND, REBUILD_COMMAND } from "./commands/maintain-disk.ts";
import { MEMBER_COMMANDS } from "./commands/members.ts";
import { PLACE_COMMANDS } from "./commands/places.ts";
import { RECOVER_COMMAND } from "./commands/recover.ts";
import { REPAIR_COMMAND } from "./commands/repair.ts";
import { REPLICA_COUNT_COMMAND } from "./commands/replica-count.ts";
import { REPLICA_COMMANDS } from "./commands/replicas.ts";
import { REQUIRE_COMMAND } from "./commands/require.ts";
import { SPLIT_COMMAND } from "./commands/split.ts";
import { STATUS_COMMANDS } from "./commands/status.ts";
import { USER_COMMANDS } from "./commands/users.ts";
import { VERIFY_COMMAND } from "./commands/verify.ts";
import { REDIS_COMMAND } from "./redis/redis-command.ts";

export interface CommandGroup {
  readonly heading: string;
  readonly commands: readonly Command<Action | JobAction>[];
}

export const COMMAND_GROUPS: readonly CommandGroup[] = [
  {
    heading: "Keys",
    commands: [...KEY_COMMANDS, ...EXPIRY_COMMANDS, ...KEYSPACE_COMMANDS, REDIS_COMMAND],
  },
  {
    heading: "Looking at the cluster",
    commands: [...STATUS_COMMANDS, DOCTOR_COMMAND, VERIFY_COMMAND, ...PLACE_COMMANDS],
  },
  {
    heading: "Changing the cluster",
    commands: [
      ...USER_COMMANDS,
      REQUIRE_COMMAND,
      ...MEMBER_COMMANDS,
      ...REPLICA_COMMANDS,
      REPLICA_COUNT_COMMAND,
      SPLIT_COMMAND,
      AUTO_SPLIT_COMMAND,
      REPAIR_COMMAND,
      REBUILD_COMMAND,
      CLEAR_FAILURE_COMMAND,
      RECOVER_COMMAND,
    ],
  },
  { heading: "Data in and out", commands: JOB_COMMANDS },
];

export const COMMANDS: CommandGroup["commands"] = COMMAND_GROUPS.flatMap(({ commands }) => commands);

/** All requests about the cluster and its nodes, as rows of the table of request kinds. */

import { ACCESS_REQUESTS } from "./access-requests.ts";
import { BACKUP_REQUESTS } from "./backup-requests.ts";
import { DAMAGE_REQUESTS } from "./damage-requests.ts";
import type { RequestOf } from "./declare-request.ts";
import { FUNCTION_REQUESTS } from "./function-requests.ts";
import { KEYSPACE_REQUESTS } from "./keyspace-requests.ts";
import { MEMBER_REQUESTS } from "./member-requests.ts";
import { MOMENT_REQUESTS } from "./moment-requests.ts";
import { NODE_REQUESTS } from "./node-requests.ts";
import { PARTICIPANT_REQUESTS } from "./participant-requests.ts";
import { CHANGE_RESTORE } from "./restore-requests.ts";

export const ADMIN_REQUESTS = {
  ...NODE_REQUESTS,
  ...MEMBER_REQUESTS,
  ...KEYSPACE_REQUESTS,
  ...ACCESS_REQUESTS,
  ...FUNCTION_REQUESTS,
  ...BACKUP_REQUESTS,
  ...MOMENT_REQUESTS,
  ...DAMAGE_REQUESTS,
  ...PARTICIPANT_REQUESTS,
  changeRestore: CHANGE_RESTORE,
};

export type AdminRequest = RequestOf<(typeof ADMIN_REQUESTS)[keyof typeof ADMIN_REQUESTS]>;

import { errorResponse } from "../../../protocol/errors.ts";

/**
 * Marks a search that has used its slice of time. The replica does not send it, but runs the request again.
 */
export const UNFINISHED = errorResponse("UNAVAILABLE", "the search has not finished");

/** What nodes read in the import marks of `flotilla import --follow`. The rest of a mark is opaque to them. */

/** While the version of a mark begins with this, only the import may write. */
export const READ_ONLY_VERSION = "read-only:";

/** The Redis version whose behaviour this program follows. */
export const REDIS_VERSION = "7.4.0";

/** The Redis version whose behaviour Flotilla follows. Clients choose their commands by it. */
export const REDIS_VERSION = "7.2.0";

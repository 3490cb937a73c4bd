import { DEFAULT_KEYSPACE } from "./ids.ts";

/**
 * The number of Redis databases. Database 0 is the default keyspace; each other one is a colocated keyspace
 * named by its number.
 */
export const DATABASES = 16;

export function isDefaultKeyspace(name: string): boolean {
  return name === DEFAULT_KEYSPACE || name === "0";
}

/** Whether `name` is a number from 1 to 15. */
export function isDatabase(name: string): boolean {
  return /^[1-9][0-9]?$/.test(name) && Number(name) < DATABASES;
}

/** What an export or a backup says about the leaderless keyspaces in it. */
export function leaderlessNotes(keyspaces: readonly string[]): string[] {
  return keyspaces.map(
    (name) => `keyspace ${name} is leaderless, so its keys may come from different moments`,
  );
}

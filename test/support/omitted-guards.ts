/**
 * Leaves out guards that the types require, as a program written against 0.2.0 does. Spread it into a service's
 * dependencies. The test then also shows that the service still runs without them.
 */
export function omitGuards<Key extends string>(..._keys: Key[]): Record<Key, never> {
  return {} as Record<Key, never>;
}

/** Keeps only the keys that a release had, so that a key which is added later is omitted too. */
export function pickReleased<T extends object>(current: T, keys: readonly (keyof T)[]): T {
  return Object.fromEntries(keys.map((key) => [key, current[key]])) as T;
}

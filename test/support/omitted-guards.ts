/**
 * Leaves out guards that the types require, as a program written against 0.2.0 does. Spread it into a service's
 * dependencies. The test then also shows that the service still runs without them.
 */
export function omitGuards<Key extends string>(..._keys: Key[]): Record<Key, never> {
  return {} as Record<Key, never>;
}

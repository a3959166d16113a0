/**
 * Options that a program no longer has. An unknown option stops the start, so their names are still accepted, with any
 * value, and ignored. They are in no list of options.
 */

const RETIRED = Symbol('retired options');

/** Marks a program's options with the names of its retired ones. */
export function withRetiredOptions<T extends object>(names: readonly string[], specs: T): T {
  return Object.defineProperty(specs, RETIRED, { value: names });
}

export function listRetiredOptions(specs: object): readonly string[] {
  return (specs as { [RETIRED]?: readonly string[] })[RETIRED] ?? [];
}

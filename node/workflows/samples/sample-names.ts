/** Compares the names of samples. macOS writes "ü" as two characters in a file's name, and a keyboard as one. Pure. */

/**
 * Returns a function that spells a name like the known one that has the same Unicode normal form. An exact match comes
 * first, because a list can have both spellings. A name without a match is known from then on.
 */
export function createSampleNameMatcher(known: readonly string[]): (name: string) => string {
  const exact = new Set(known);
  const byNormalForm = new Map(known.map((name) => [name.normalize(), name]));
  return (name) => (exact.has(name) ? name : byNormalForm.getOrInsert(name.normalize(), name));
}

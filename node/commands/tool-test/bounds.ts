/**
 * Evaluates the `n`, `delta`, `min`, `max` and `negate` attributes of assertions, with Galaxy's suffixes (`10k`,
 * `1Mi`).
 */

const UNITS = ['', 'k', 'M', 'G', 'T', 'P', 'E'];

/** Parses a number with an optional unit suffix. Returns undefined if the text is not a number. */
export function parseSuffixedNumber(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const found = /^\s*([+-]?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?)\s*([kKMGTPE]?)(i?)[bB]?\s*$/.exec(text);
  if (!found) return undefined;
  const unit = found[2] === 'K' ? 'k' : (found[2] ?? '');
  return Number(found[1]) * (found[3] ? 1024 : 1000) ** UNITS.indexOf(unit);
}

export class InvalidAssertionBoundError extends Error {}

/**
 * Returns a failure message if `found` violates the bounds in `attributes`. `what` is the unit, such as "lines".
 * `options.least` is the minimum when no bound is given.
 */
export function checkAssertionBounds(
  found: number,
  what: string,
  attributes: Readonly<Record<string, string>>,
  options: { exact?: string; least?: number } = {},
): string | undefined {
  const read = (name: string): number | undefined => {
    const text = attributes[name];
    if (text === undefined || text.trim() === '') return undefined;
    const number = parseSuffixedNumber(text);
    if (number === undefined) throw new InvalidAssertionBoundError(`${name}="${text}" is not a number`);
    return number;
  };
  const n = options.exact === undefined ? read('n') : (read(options.exact) ?? read('n'));
  const [delta = 0, min, max] = [read('delta'), read('min'), read('max')];
  const conditions: [boolean, string][] = [];
  if (n !== undefined) conditions.push([Math.abs(found - n) <= delta, delta > 0 ? `${n} ± ${delta}` : String(n)]);
  if (min !== undefined) conditions.push([found >= min, `at least ${min}`]);
  if (max !== undefined) conditions.push([found <= max, `at most ${max}`]);
  if (conditions.length === 0 && options.least !== undefined) {
    conditions.push([found >= options.least, `at least ${options.least}`]);
  }
  const ok = conditions.every(([holds]) => holds);
  if (isAssertionNegated(attributes) === !ok) return undefined;
  const words = conditions.map(([, description]) => description).join(' and ');
  return `the number of ${what} is ${found}, but ${isAssertionNegated(attributes) ? 'must not be' : 'must be'} ${words}`;
}

export function isAssertionNegated(attributes: Readonly<Record<string, string>>): boolean {
  return ['true', 'yes', 'on', '1'].includes((attributes.negate ?? '').trim().toLowerCase());
}

/** Field predicates for sniffers. All patterns run in linear time, because a field may be a megabyte long. */

const INTEGER = /^\s*[+-]?\d+\s*$/;
const DECIMAL = /^\s*[+-]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?|inf|infinity|nan)\s*$/i;

export function isIntegerText(text: string | undefined): text is string {
  return text !== undefined && INTEGER.test(text);
}

export function isNumber(text: string | undefined): text is string {
  return text !== undefined && DECIMAL.test(text);
}

export function isDigits(text: string | undefined): text is string {
  return text !== undefined && /^\d+$/.test(text);
}

export function isStrand(text: string | undefined): boolean {
  return text === '+' || text === '-' || text === '.';
}

/** Splits a line at whitespace. */
export function splitOnWhitespace(line: string | undefined): string[] {
  const trimmed = (line ?? '').trim();
  return trimmed === '' ? [] : trimmed.split(/\s+/);
}

export function firstWord(line: string | undefined): string {
  return /^\s*(\S+)/.exec(line ?? '')?.[1] ?? '';
}

export function areStringListsEqual(left: readonly string[], right: readonly string[]): boolean {
  return left.length === right.length && left.every((one, index) => one === right[index]);
}

export function trimEnd(text: string, char: string): string {
  let end = text.length;
  while (end > 0 && text[end - 1] === char) end--;
  return text.slice(0, end);
}

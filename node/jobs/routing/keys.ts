/** Detects unknown keys in routing files. Galaxy and TPV ignore them, so a typo would silently misroute jobs. */
import { nearMiss } from '../../../protocol/runtime/text/near-miss.js';

/** Whether a key only holds documentation or YAML anchors, and can be ignored. */
export function isRemark(key: string): boolean {
  return /^([_.]|x-|(description|comment|note|doc|label|name|anchors|aliases)$)/.test(key);
}

export function strayText(key: string, known: Iterable<string>): string {
  const meant = nearMiss(key, known);
  return `\`${key}\` is not a valid key at this position. ${meant ? `Change it to \`${meant}\`` : 'Move it'}, or remove it.`;
}

/** Returns a message about the first key that looks like a typo of a `known` key. For mappings that allow any key. */
export function misspelling(keys: readonly string[], known: ReadonlySet<string>): string | undefined {
  const key = keys.find((one) => !known.has(one) && !isRemark(one) && nearMiss(one, known));
  return key && strayText(key, known);
}

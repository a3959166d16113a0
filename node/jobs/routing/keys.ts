/** Keys that nothing reads. Galaxy and TPV pass over them, so a slip of the pen sends jobs to the wrong place unnoticed. */
import { nearMiss } from '../../../protocol/runtime/text/near-miss.js';

/** Words for the reader, and keys that only carry YAML's anchors. */
export function isRemark(key: string): boolean {
  return /^([_.]|x-|(description|comment|note|doc|label|name|anchors|aliases)$)/.test(key);
}

export function strayText(key: string, known: Iterable<string>): string {
  const meant = nearMiss(key, known);
  return `\`${key}\` means nothing in this place. ${meant ? `Write \`${meant}\`` : 'Move it'}, or take it out.`;
}

/** For mappings that may hold keys of any name: the message about the first that is nearly one of `known`. */
export function misspelling(keys: readonly string[], known: ReadonlySet<string>): string | undefined {
  const key = keys.find((one) => !known.has(one) && !isRemark(one) && nearMiss(one, known));
  return key && strayText(key, known);
}

/** Detects unknown keys in routing files. Galaxy and TPV ignore them, so a typo would silently misroute jobs. */
import { findClosestName } from '../../../protocol/runtime/text/near-miss.js';

/** Whether a key only holds documentation or YAML anchors, and can be ignored. */
export function isIgnorableYamlKey(key: string): boolean {
  return /^([_.]|x-|(description|comment|note|doc|label|name|anchors|aliases)$)/.test(key);
}

export function describeUnknownRoutingKey(key: string, known: Iterable<string>): string {
  const meant = findClosestName(key, known);
  return `\`${key}\` is not a valid key at this position. ${meant ? `Change it to \`${meant}\`` : 'Move it'}, or remove it.`;
}

/** Returns a message about the first key that looks like a typo of a `known` key. For mappings that allow any key. */
export function describeMisspeltConfigKey(keys: readonly string[], known: ReadonlySet<string>): string | undefined {
  const key = keys.find((one) => !known.has(one) && !isIgnorableYamlKey(one) && findClosestName(one, known));
  return key && describeUnknownRoutingKey(key, known);
}

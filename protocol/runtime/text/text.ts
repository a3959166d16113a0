/**
 * This folder formats and decodes text. This file sanitises untrusted text for display. Control characters (C0, DEL, C1
 * and the two Unicode line separators) can move cursors, split log lines and headers, and change a URL when a browser
 * drops them.
 */
const CONTROL = /[\p{Cc}\u2028\u2029]/u;
const EACH = new RegExp(CONTROL, 'gu');
const RUNS = new RegExp(`${CONTROL.source}+`, 'gu');

export function hasControlCharacters(text: string): boolean {
  return CONTROL.test(text);
}

/** Replaces each run of control characters with one space. */
export function withoutControlCharacters(text: string): string {
  return text.replace(RUNS, ' ');
}

/** Replaces each control character, except those in `keep`. */
export function replaceControlCharacters(text: string, replacement: string, keep: string): string {
  return text.replace(EACH, (found) => (keep.includes(found) ? found : replacement));
}

/** Puts an apostrophe before text that a spreadsheet would run as a formula. */
export function escapeFormula(text: string): string {
  return /^(\s*[=+\-@]|[\t\n])/.test(text) ? `'${text}` : text;
}

/** Makes the first letter a capital, and leaves the others as they are. */
export function capitalise(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

const NAMES: Record<string, string> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;', "'": '&#39;' };

/** Escapes text for HTML content and attribute values. */
export function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (char) => NAMES[char] as string);
}

/** Escapes text for XML content and double-quoted attribute values. */
export function escapeXml(text: string): string {
  return text.replace(/[&<>"]/g, (char) => NAMES[char] as string);
}

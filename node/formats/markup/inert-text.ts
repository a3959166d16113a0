/**
 * Protects the API fields that hold users' text and that Galaxy's client renders as HTML. Text with active markup is
 * escaped as a whole, and all other text stays as it is, because scripts compare names. An HTML sanitiser would lose
 * parts of the text, and would take more than linear time for each row of a list.
 */

const TAG_START = /<[a-z]/i;
const ACTIVE_ELEMENT =
  /<(?:script|style|link|meta|base|iframe|frame|frameset|object|embed|form|svg|math|template|noscript)(?:[\s/>]|$)/i;
const ACTIVE_ATTRIBUTE = /[\s/"'](?:on[a-z]{3,}|srcdoc|form|formaction)\s*=/i;
/**
 * Matches an `href` that does not clearly start like a harmless URL, since character references can disguise a scheme.
 */
const ACTIVE_URL = /[\s/"']href\s*=(?!\s*["']?(?:https?:|mailto:|[/#]))/i;

function isActive(text: string): boolean {
  const start = text.search(TAG_START);
  if (start < 0) return false;
  const markup = text.slice(start);
  return ACTIVE_ELEMENT.test(markup) || ACTIVE_ATTRIBUTE.test(markup) || ACTIVE_URL.test(markup);
}

/** Escapes text for a response if it contains active markup, so that it cannot run scripts when rendered as HTML. */
export function escapeActiveMarkup(text: string): string;
export function escapeActiveMarkup(text: string | null): string | null;
export function escapeActiveMarkup(text: string | null): string | null {
  return text !== null && isActive(text) ? text.replaceAll('&', '&amp;').replaceAll('<', '&lt;') : text;
}

/**
 * The inverse of `escapeActiveMarkup`, for requests: an edit form sends back what it received, and must not change what
 * is stored.
 */
export function unescapeActiveMarkup(text: string): string {
  const original = text.replaceAll('&lt;', '<').replaceAll('&amp;', '&');
  return escapeActiveMarkup(original) === text ? original : text;
}

/** Escapes text for the client's Markdown, in which any punctuation may be escaped. */
export function escapeMarkdown(text: string): string {
  return text.replace(/[!-/:-@[-`{-~]/g, '\\$&');
}

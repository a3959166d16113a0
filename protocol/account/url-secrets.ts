/**
 * Recognises the secrets of URLs (passwords, queries and request headers), and lists the record fields in which a node
 * replaces them with placeholders. See docs/design/decisions/103-sealed-urls.md. Pure.
 */
import type { JsonObject, JsonValue } from './entry.js';

/** The start of a URL. The excluded schemes name a file of the node or embed the content, and have no query. */
const URL_START = /(?<!gx(?:files|userfiles|ftp|import|userimport)|file|base64):\/\//i;
/** A user name or password. Galaxy's sanitiser writes `@` as `__at__` in a command line. */
const URL_USER = /:\/\/[^\s/?#]*(?:@|__at__)/;
/** A whole query that data repositories add to public links. */
const PUBLIC_QUERY = /\?(?:download|dl|raw)=(?:1|true)(?![^\s'"])/g;
/** Java servers put a session into the path, and OAuth puts its token into the fragment. */
const SESSION_PART = /(?:;jsessionid|#(?:[^#\s]{0,200}&)?\w{0,20}token)=\S*/gi;
const PLACEHOLDER = /^sealed:([0-9a-f]{16})\//;
/** Replaces the scheme of a link that is withheld, so that no version can download it. */
export const WITHHELD_LINK_MARK = 'withheld-link:';

/** Whether the text has a URL with a password or a query. Any query may be a signature. */
export function hasUrlSecret(text: string): boolean {
  const start = text.includes('://') ? text.search(URL_START) : -1;
  if (start < 0) return false;
  const rest = text.slice(start);
  return URL_USER.test(rest) || /\?\S/.test(rest.replace(PUBLIC_QUERY, ''));
}

/** If the text has a secret, returns it without the passwords of its URLs, and without everything from the first URL's query on. */
export function removeUrlSecrets(text: string): string {
  if (!hasUrlSecret(text)) return text;
  const start = text.search(URL_START);
  const rest = text.slice(start).replace(/:\/\/[^\s/?#]*(?:@|__at__)/g, '://');
  return text.slice(0, start) + rest.replace(/\?.+/s, '');
}

/** Removes the sessions and tokens that a URL, or a name made from one, has outside its query. */
export function removeUrlSessions(text: string): string {
  return text.replace(SESSION_PART, '');
}

/**
 * Returns the text that is stored in place of a sealed text. No version can download it, and it fits every field that
 * the original fits.
 */
export function formatSecretPlaceholder(id: string, text: string): string {
  const prefix = `sealed:${id}/`;
  const [, place = ''] = /^(?:https?|ftp):\/\/([\w.~%:/-]*)$/.exec(removeUrlSecrets(text)) ?? [];
  return prefix + place.slice(0, Math.max(0, text.length - prefix.length));
}

/** Returns the id of the secret that a placeholder stands for, or undefined for other text. */
export function getPlaceholderSecretId(text: string): string | undefined {
  return text.startsWith('sealed:') ? PLACEHOLDER.exec(text)?.[1] : undefined;
}

/** `isRequest` marks the parts of a request with headers or a form, which are secret whatever they look like. */
export type SecretTextMapper = (text: string, isRequest: boolean) => string;

/** Seals and opens the secrets in rows of a node's own store. */
export interface StoredRowSealer {
  /** Returns the row as JSON. */
  sealRow(row: object): string;
  /** Reverses `sealRow` on a parsed row. Other rows are returned unchanged. */
  openRow<T>(row: T): T;
}

/** Selects fields by name, or with `*` all items. `true` selects every text within a value. */
type FieldSelection = true | { readonly [field: string]: FieldSelection };

const CONTENT = { origin: { uri: true }, info: true } as const;
const OUTCOME = {
  commandLine: true,
  stdout: true,
  stderr: true,
  message: true,
  matchedRules: true,
  outputs: { '*': CONTENT },
} as const;

/** The fields that may hold a URL, by record kind. The default files of a workflow version are sealed too. */
export const SEALED_RECORD_FIELDS: { readonly [kind: string]: { readonly [field: string]: FieldSelection } } = {
  dataset: { content: CONTENT },
  job: { params: true, outcome: OUTCOME, outcomeRivals: { '*': OUTCOME } },
  toolRequest: { request: true },
  invocation: { inputs: true, parameters: true },
  landing: { target: true, state: true, origin: true },
  workflow: { source: true },
};

/** Maps the selected texts of a value. Parts without a change are returned as they are, not copied. */
export function mapSelectedTexts<T>(value: T, selection: FieldSelection, map: SecretTextMapper, isRequest = false): T {
  if (typeof value === 'string') return (selection === true ? map(value, isRequest) : value) as T;
  if (typeof value !== 'object' || value === null) return value;
  const fields = value as JsonObject;
  const hasRequest = selection === true && hasHeadersOrForm(fields);
  let copy: JsonObject | undefined;
  for (const name of Object.keys(selection === true || selection['*'] ? fields : selection)) {
    const inner = selection === true || (selection['*'] ?? selection[name]);
    const isPart = isRequest || (hasRequest && REQUEST_FIELDS.has(name));
    const mapped = inner && mapSelectedTexts(fields[name], inner, map, isPart);
    if (mapped === fields[name]) continue;
    copy ??= (Array.isArray(value) ? [...value] : { ...fields }) as JsonObject;
    copy[name] = mapped as JsonValue;
  }
  return (copy ?? value) as T;
}

/** The URL of a request is sealed with its headers, because without them it may deliver a sign-in page. */
const REQUEST_FIELDS = new Set(['url', 'location', 'headers', 'form']);

function hasHeadersOrForm({ src, kind, class: type, headers, form }: JsonObject): boolean {
  if (src !== 'url' && kind !== 'url' && type !== 'File') return false;
  return typeof form === 'string' || (typeof headers === 'object' && Object.keys(headers ?? {}).length > 0);
}

/** Whether a text must be sealed before it is stored. */
export function isClearSecret(text: string, isRequest: boolean): boolean {
  return (isRequest || hasUrlSecret(text)) && text !== '' && getPlaceholderSecretId(text) === undefined;
}

export function listSelectedTexts(
  value: unknown,
  selection: FieldSelection,
  isWanted: (text: string, isRequest: boolean) => boolean,
): string[] {
  const found: string[] = [];
  mapSelectedTexts(value, selection, (text, isRequest) => {
    if (isWanted(text, isRequest)) found.push(text);
    return text;
  });
  return found;
}

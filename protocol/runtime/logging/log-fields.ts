/** Sanitises log fields into size-limited plain JSON, without secrets or duplicate keys. */
import { getErrorMessage } from '../errors.js';
import { capitalise } from '../text/text.js';
import { REDACTED, redactSecrets } from './redaction.js';

export type LoggerFields = Record<string, unknown>;

/** Keys that every log line has. A caller's field with the same name is renamed to `itsName`, `itsTime` and so on. */
const OWN_KEYS = new Set(['level', 'time', 'pid', 'hostname', 'name', 'msg']);
const SECRET_KEY =
  /^key$|(?:password|passphrase|secret|token|ticket|cookie|authorization|(?:api|access|network|private)[-_]?key)s?$/i;
const DEPTH_MAX = 6;
const ITEMS_MAX = 200;
/** Maximum number of objects per field. An error may reference a socket with a huge, cyclic object graph. */
const OBJECTS_MAX = 500;
const CHARS_MAX = 8000;

/** Sanitises log data. `describe` converts errors at any depth, which would otherwise serialise as `{}`. */
export function sanitiseLoggerFields(data: object, describe: (error: Error) => unknown): LoggerFields {
  let objects = 0;
  const sanitiseEntry = (key: string, value: unknown, depth: number): unknown =>
    SECRET_KEY.test(key) && value !== undefined && typeof value !== 'boolean' ? REDACTED : plain(value, depth);

  function plain(value: unknown, depth: number): unknown {
    if (typeof value === 'string') return redactSecrets(value).slice(0, CHARS_MAX);
    if (typeof value === 'bigint') return String(value);
    if (typeof value !== 'object' || value === null) return value;
    if (depth >= DEPTH_MAX || ++objects > OBJECTS_MAX) return '[…]';
    // Omit binary data: an HTTP parser error contains the raw request, including its headers.
    if (ArrayBuffer.isView(value)) return `[${value.byteLength} bytes]`;
    if (value instanceof Event) return plain(getErrorMessage(value), depth);
    // URLs, dates, PeerIds and multiaddrs define their own JSON form.
    if (!(value instanceof Error) && 'toJSON' in value && typeof value.toJSON === 'function') {
      return plain(value.toJSON(), depth + 1);
    }
    if (Array.isArray(value) || value instanceof Set) {
      return [...value].slice(0, ITEMS_MAX).map((item) => plain(item, depth + 1));
    }
    const record = value instanceof Error ? Object(describe(value)) : value;
    const entries = Object.entries(record).slice(0, ITEMS_MAX);
    return Object.fromEntries(entries.map(([key, item]) => [key, sanitiseEntry(key, item, depth + 1)]));
  }

  const fields: LoggerFields = {};
  for (const [key, value] of Object.entries(data)) {
    const name = OWN_KEYS.has(key) ? `its${capitalise(key)}` : key;
    objects = 0;
    fields[name] = sanitiseEntry(key, value, 0);
  }
  return fields;
}

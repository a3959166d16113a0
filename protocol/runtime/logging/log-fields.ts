/** What a caller gives to the log, made fit for it: plain JSON of a bounded size, with no secret and no key twice. Pure. */
import { reasonText } from '../errors.js';
import { REDACTED, withoutSecrets } from './redaction.js';

export type Fields = Record<string, unknown>;

/** Every line has these. A caller's field of the same name becomes `itsName`, `itsTime` and so on. */
const OWN_KEYS = new Set(['level', 'time', 'pid', 'hostname', 'name', 'msg']);
const SECRET_KEY =
  /^key$|(?:password|passphrase|secret|token|ticket|cookie|authorization|(?:api|access|network|private)[-_]?key)s?$/i;
const DEPTH_MAX = 6;
const ITEMS_MAX = 200;
/** An error may carry a socket or a connection, whose parts refer to each other in millions of ways. */
const OBJECTS_MAX = 500;
const CHARS_MAX = 8000;

/** `describe` turns an error into data, under whatever key it stands: as JSON an error is `{}`. */
export function fieldsOf(data: object, describe: (error: Error) => unknown): Fields {
  let objects = 0;
  const entryOf = (key: string, value: unknown, depth: number): unknown =>
    SECRET_KEY.test(key) && value !== undefined && typeof value !== 'boolean' ? REDACTED : plain(value, depth);

  function plain(value: unknown, depth: number): unknown {
    if (typeof value === 'string') return withoutSecrets(value).slice(0, CHARS_MAX);
    if (typeof value === 'bigint') return String(value);
    if (typeof value !== 'object' || value === null) return value;
    if (depth >= DEPTH_MAX || ++objects > OBJECTS_MAX) return '[…]';
    // An error of an HTTP parser carries the raw request, headers and all.
    if (ArrayBuffer.isView(value)) return `[${value.byteLength} bytes]`;
    if (value instanceof Event) return plain(reasonText(value), depth);
    // URLs, dates, PeerIds and addresses of peers say themselves how they are written.
    if (!(value instanceof Error) && 'toJSON' in value && typeof value.toJSON === 'function') {
      return plain(value.toJSON(), depth + 1);
    }
    if (Array.isArray(value) || value instanceof Set) {
      return [...value].slice(0, ITEMS_MAX).map((item) => plain(item, depth + 1));
    }
    const record = value instanceof Error ? Object(describe(value)) : value;
    const entries = Object.entries(record).slice(0, ITEMS_MAX);
    return Object.fromEntries(entries.map(([key, item]) => [key, entryOf(key, item, depth + 1)]));
  }

  const fields: Fields = {};
  for (const [key, value] of Object.entries(data)) {
    const name = OWN_KEYS.has(key) ? `its${key.charAt(0).toUpperCase()}${key.slice(1)}` : key;
    objects = 0;
    fields[name] = entryOf(key, value, 0);
  }
  return fields;
}

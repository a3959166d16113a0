/**
 * Keeps a dataset's first lines, which Galaxy calls its peek, out of log entries, where a purge could not remove them.
 * An empty peek is computed from the file. See docs/design/decisions/129-peeks-outside-the-log.md.
 */
import type { DraftLogEntry, JsonObject, JsonValue } from './entry.js';

/** Returns the peek of a file that is not text. */
export function getBinaryPeek(extension: string): string {
  return extension === 'data' || extension === 'binary' ? 'binary data' : `${extension} file`;
}

/** Empties a peek that quotes the file. `null` stays, because workflows recognise an absent value by it. */
export function withoutPeek<T extends { peek?: unknown; extension?: unknown }>(content: T): T {
  const { peek, extension } = content;
  if (typeof peek !== 'string' || peek === '') return content;
  return peek.trim() === 'null' || peek === getBinaryPeek(String(extension)) ? content : { ...content, peek: '' };
}

/** Applies `withoutPeek` to all content in a draft, which need not be valid. `library.copied` only repeats a log. */
export function withoutDraftPeeks(draft: DraftLogEntry): DraftLogEntry {
  const { type, payload } = draft;
  const inContent = (parent: JsonObject) => mapField(parent, 'content', withoutPeek);
  switch (type) {
    case 'dataset.created':
      return { type, payload: mapField(inContent(payload), 'guarded', inContent) };
    case 'dataset.updated':
    case 'library.edited':
      return { type, payload: mapField(payload, 'inspected', withoutPeek) };
    case 'job.outcome':
      return { type, payload: mapField(payload, 'outputs', withoutOutputPeeks) };
    default:
      return draft;
  }
}

function withoutOutputPeeks(outputs: JsonObject): JsonObject {
  return Object.fromEntries(
    Object.entries(outputs).map(([name, content]) => [name, isObject(content) ? withoutPeek(content) : content]),
  );
}

function mapField(parent: JsonObject, field: string, change: (value: JsonObject) => JsonObject): JsonObject {
  const value = parent[field];
  return isObject(value) ? { ...parent, [field]: change(value) } : parent;
}

function isObject(value: JsonValue | undefined): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

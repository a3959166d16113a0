/** Seals and opens the URLs of a workflow's default files, which are inside its compressed definition. Pure. */
import { gunzipSync, gzipSync } from 'node:zlib';
import type { DraftLogEntry, JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { WORKFLOW_DEFINITION_PART_CHARS } from '../../../protocol/account/kinds/workflow.js';
import {
  getPlaceholderSecretId,
  isClearSecret,
  listSelectedTexts,
  mapSelectedTexts,
  type SecretTextMapper,
  WITHHELD_LINK_MARK,
} from '../../../protocol/account/url-secrets.js';

/** Matches a default file in a workflow's JSON, or in a step's state, which is JSON within it. */
const DEFAULT_FILE = /"class\\?":\\?"File\\?"/;
/** Limit on a decompressed definition. A node stores none of more than half this size. */
const DEFINITION_BYTES_MAX = 32 * 1024 * 1024;

export function sealWorkflowDefaults(
  drafts: readonly DraftLogEntry[],
  seal: SecretTextMapper,
): readonly DraftLogEntry[] {
  const parts = new Map<JsonValue | undefined, JsonObject[]>();
  for (const { type, payload } of drafts) {
    if (type !== 'workflow.definition') continue;
    const known = parts.get(payload.id) ?? [];
    known.push(payload);
    parts.set(payload.id, known);
  }
  if (parts.size === 0) return drafts;
  const replaced = new Map<JsonValue | undefined, DraftLogEntry[]>();
  for (const { type, payload } of drafts) {
    const own = type === 'workflow.revised' ? parts.get(payload.id) : undefined;
    if (own === undefined || own.length !== payload.parts) continue;
    let hasSecrets = false;
    const texts = own.map(({ definition }) => String(definition));
    const sealed = mapDefinition(texts, (text, isRequest) => {
      const stored = seal(text, isRequest);
      hasSecrets ||= getPlaceholderSecretId(stored) !== undefined;
      return stored;
    });
    if (hasSecrets) replaced.set(payload.id, buildVersionDrafts(payload, sealed, own[0]));
  }
  return drafts.flatMap((draft) => {
    const version = /^workflow\.(?:definition|revised)$/.test(draft.type) && replaced.get(draft.payload.id);
    if (!version) return [draft];
    return draft.type === 'workflow.revised' ? version : [];
  });
}

/**
 * Also opens a version without `hasSecrets`, because 0.3.0 saves placeholders without that mark. `open` knows only the
 * secrets of the version's own account. Such a version is opened only when its text is read, so that a list of workflows
 * decompresses none.
 */
export function openWorkflowDefaults(record: JsonObject, open: SecretTextMapper): JsonObject {
  const { hasSecrets, ...rest } = record;
  const parts = (record.definition ?? []) as string[];
  if (parts.length === 0 || parts.length < Number(record.parts)) return record;
  if (hasSecrets) return { ...rest, parts: 1, definition: [openDefinition(parts, open)] };
  let opened: string | undefined;
  const get = () => {
    opened ??= openDefinition(parts, open);
    return opened;
  };
  // The view would read the text in order to freeze an array that is not frozen yet.
  const definition = Object.defineProperty<string[]>([], 0, { enumerable: true, get });
  Object.freeze(definition);
  return { ...rest, parts: 1, definition };
}

function openDefinition(parts: readonly string[], open: SecretTextMapper): string {
  try {
    return mapDefinition(parts, open);
  } catch {
    // A damaged definition fails when it is loaded, and must not keep the other versions from being listed.
    return parts.join('');
  }
}

/** The parts retain their rank, with which an import replaces a version that an earlier run could not read. */
function buildVersionDrafts(
  revised: JsonObject,
  definition: string,
  { epoch = 0, attempt = 0 }: JsonObject = {},
): DraftLogEntry[] {
  const size = WORKFLOW_DEFINITION_PART_CHARS;
  const parts = Array.from({ length: Math.ceil(definition.length / size) }, (_, part) => ({
    type: 'workflow.definition',
    payload: {
      id: String(revised.id),
      part,
      epoch,
      attempt,
      definition: definition.slice(part * size, (part + 1) * size),
    },
  }));
  return [...parts, { type: 'workflow.revised', payload: { ...revised, parts: parts.length, hasSecrets: true } }];
}

function mapDefinition(parts: readonly string[], map: SecretTextMapper): string {
  const stored = parts.join('');
  const json = gunzipSync(Buffer.from(stored, 'base64'), { maxOutputLength: DEFINITION_BYTES_MAX }).toString('utf8');
  if (!DEFAULT_FILE.test(json)) return stored;
  const before = JSON.parse(json) as JsonValue;
  const after = mapDefaultFiles(before, map);
  return after === before ? stored : gzipSync(JSON.stringify(after)).toString('base64');
}

function mapDefaultFiles(value: JsonValue, map: SecretTextMapper): JsonValue {
  if (typeof value !== 'object' || value === null) return value;
  if (!Array.isArray(value) && value.class === 'File') return mapSelectedTexts(withholdMovedSecrets(value), true, map);
  const entries = Object.entries(value);
  const mapped = entries.map(([name, inner]) =>
    name === 'tool_state' && typeof inner === 'string' ? mapStepState(inner, map) : mapDefaultFiles(inner, map),
  );
  if (mapped.every((inner, index) => inner === entries[index]?.[1])) return value;
  return Array.isArray(value) ? mapped : Object.fromEntries(entries.map(([name], at) => [name, mapped[at] ?? null]));
}

/**
 * A request is sealed as a whole. Placeholders beside a clear URL were therefore put there later, perhaps by the author
 * of an imported workflow, and opening them would send the owner's headers to another site.
 */
function withholdMovedSecrets(file: JsonObject): JsonObject {
  const clear = listSelectedTexts(file, true, (text, isRequest) => isRequest && isClearSecret(text, isRequest));
  if (clear.length === 0) return file;
  return mapSelectedTexts(file, true, (text, isRequest) =>
    isRequest && getPlaceholderSecretId(text) ? WITHHELD_LINK_MARK : text,
  );
}

function mapStepState(json: string, map: SecretTextMapper): string {
  if (!DEFAULT_FILE.test(json)) return json;
  try {
    const before = JSON.parse(json) as JsonValue;
    const after = mapDefaultFiles(before, map);
    return after === before ? json : JSON.stringify(after);
  } catch (error) {
    // A parameter of a tool may also be named `tool_state`, and hold any text.
    if (error instanceof SyntaxError) return json;
    throw error;
  }
}

/**
 * Every entry type of the account log: its schema and what it changes. They are protocol: nodes and the repository both
 * fold, and a node must read what a newer one wrote. So a type is never changed, only added to (new optional fields) or
 * superseded by a new type; unknown types are stored, replicated and skipped. Each stands with its kind of record, under
 * `kinds/`.
 *
 * Not here: anything derived (sizes, counts, dataset states), anything local to a node (queue state, admins).
 */
import { z } from 'zod';
import type { Draft, Entry, JsonObject } from './entry.js';
import type { EntryDefinition, NamedBlob } from './kind.js';
import { KINDS, type RecordKind } from './kinds.js';
import type { Patch } from './patch.js';

export type { Content, ContentFile, FileHash, Inspected, LinkedFile, MainFile } from './content.js';
export {
  content,
  contentFile,
  deferral,
  HASH_NAMES,
  inspected,
  linkedAt,
  linkedFile,
  mainFile,
  origin,
} from './content.js';
export { entityId } from './kind.js';
export { collectionElement, type SampleSheet, sampleSheet } from './kinds/collection.js';
export { type JobOutcome, jobOutcomeState } from './kinds/job.js';

type Joined<U> = (U extends unknown ? (one: U) => void : never) extends (all: infer I) => void ? I : never;
type Definitions = Joined<(typeof KINDS)[RecordKind]['entries']>;
export type EntryType = keyof Definitions;
export type EntryPayload<T extends EntryType> = z.output<Definitions[T]['schema']>;

/** By type. */
export const ENTRIES = Object.assign({}, ...Object.values(KINDS).map(({ entries }) => entries)) as Definitions;

export const entrySchemas = Object.fromEntries(Object.entries(ENTRIES).map(([type, { schema }]) => [type, schema])) as {
  [T in EntryType]: Definitions[T]['schema'];
};

/** Drafts are made here wherever a payload has a type of its own: the compiler then compares it with the entry's schema. */
export function draftOf<T extends EntryType>(type: T, payload: EntryPayload<T>): Draft {
  return { type, payload: payload as JsonObject };
}

/** Version written with each type. */
export const ENTRY_VERSION = 1;

export function isEntryType(type: string): type is EntryType {
  return Object.hasOwn(ENTRIES, type);
}

const compiled = new Map<EntryType, z.ZodObject>();

/** A type's schema, compiled when it is first needed: that makes it several times as fast, and a start does not pay for all types. */
export function compiledSchemaOf(type: EntryType): z.ZodObject {
  let schema = compiled.get(type);
  if (schema === undefined) {
    schema = z.compile((ENTRIES[type] as EntryDefinition).schema);
    compiled.set(type, schema);
  }
  return schema;
}

/** What an entry changes. An unknown type, or a payload that its schema refuses, changes nothing. */
export function patchesOf(type: string, payload: JsonObject): Patch[] {
  if (!isEntryType(type)) return [];
  const parsed = compiledSchemaOf(type).safeParse(payload);
  return parsed.success ? (ENTRIES[type] as EntryDefinition).patches(parsed.data) : [];
}

/** Every blob an entry names. Entries that only change names and flags name none. */
export function blobsNamedBy({ type, payload }: Pick<Entry, 'type' | 'payload'>): NamedBlob[] {
  const blobs = definitionOf(type)?.blobs;
  return blobs === undefined || blobs === 'none' ? [] : blobs(payload);
}

export function definitionOf(type: string): EntryDefinition | undefined {
  return isEntryType(type) ? (ENTRIES[type] as EntryDefinition) : undefined;
}

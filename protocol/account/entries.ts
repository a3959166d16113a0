/**
 * This folder defines the entries of the account log and the records that they produce. This file collects all entry
 * types, each of which is defined with its record kind under `kinds/`.
 * Entry types are part of the protocol: a node must read what a newer version wrote. A type may therefore only gain
 * optional fields or be superseded by a new type. Unknown types are stored and replicated but not applied.
 * The log holds neither derived data (sizes, counts, dataset states) nor node-local state (queue, admins).
 */
import { z } from 'zod';
import type { AccountLogEntry, DraftLogEntry, JsonObject } from './entry.js';
import type { AccountLogEntryDefinition, BlobReferencedByLogEntry } from './kind.js';
import { ACCOUNT_RECORD_KIND_DEFINITIONS, type AccountRecordKind } from './kinds.js';
import type { AccountRecordPatch } from './patch.js';

export type {
  DatasetContent,
  DatasetContentFile,
  DatasetPrimaryFile,
  FileHash,
  LinkedFile,
  RecomputedMetadata,
} from './content.js';
export {
  datasetContentFileSchema,
  datasetContentSchema,
  deferredDatasetUploadOptionsSchema,
  GALAXY_HASH_ALGORITHM_NAMES,
  getLinkedFileIndexKey,
  getPrimaryFile,
  linkedFileSchema,
  recomputedMetadataSchema,
  uploadSourceAndHashesSchema,
} from './content.js';
export { entityId } from './kind.js';
export { collectionElementSchema, type SampleSheet, sampleSheetSchema } from './kinds/collection.js';
export { type JobOutcome, jobOutcomeState } from './kinds/job.js';

type UnionToIntersection<U> = (U extends unknown ? (one: U) => void : never) extends (all: infer I) => void ? I : never;
type Definitions = UnionToIntersection<(typeof ACCOUNT_RECORD_KIND_DEFINITIONS)[AccountRecordKind]['entries']>;
export type LogEntryType = keyof Definitions;
export type LogEntryPayload<T extends LogEntryType> = z.output<Definitions[T]['schema']>;

/** All log entry definitions, keyed by entry type. */
export const LOG_ENTRY_DEFINITIONS = Object.assign(
  {},
  ...Object.values(ACCOUNT_RECORD_KIND_DEFINITIONS).map(({ entries }) => entries),
) as Definitions;

export const logEntrySchemas = Object.fromEntries(
  Object.entries(LOG_ENTRY_DEFINITIONS).map(([type, { schema }]) => [type, schema]),
) as {
  [T in LogEntryType]: Definitions[T]['schema'];
};

/** Creates a draft entry. The compiler checks the payload against the entry type's schema. */
export function createDraftEntry<T extends LogEntryType>(type: T, payload: LogEntryPayload<T>): DraftLogEntry {
  return { type, payload: payload as JsonObject };
}

/** The payload schema version written with every entry. */
export const LOG_ENTRY_SCHEMA_VERSION = 1;

export function isLogEntryType(type: string): type is LogEntryType {
  return Object.hasOwn(LOG_ENTRY_DEFINITIONS, type);
}

const compiled = new Map<LogEntryType, z.ZodObject>();

/**
 * Returns an entry type's compiled schema, which validates several times faster. Compiles lazily to keep startup fast.
 */
export function getCompiledEntrySchema(type: LogEntryType): z.ZodObject {
  let schema = compiled.get(type);
  if (schema === undefined) {
    schema = z.compile((LOG_ENTRY_DEFINITIONS[type] as AccountLogEntryDefinition).schema);
    compiled.set(type, schema);
  }
  return schema;
}

/** Converts an entry to record patches. An unknown type or an invalid payload yields none. */
export function logEntryToRecordPatches(type: string, payload: JsonObject): AccountRecordPatch[] {
  return interpretLogEntry(type, payload).patches;
}

/** Like `logEntryToRecordPatches`, but also returns the part of the payload that this version's schema recognises. */
export function interpretLogEntry(type: string, payload: JsonObject): { known: object; patches: AccountRecordPatch[] } {
  const known = isLogEntryType(type) ? getCompiledEntrySchema(type).safeParse(payload).data : undefined;
  return { known: known ?? {}, patches: (known && getLogEntryDefinition(type)?.patches(known)) ?? [] };
}

/** Returns all blobs that an entry references. */
export function getReferencedBlobs({
  type,
  payload,
}: Pick<AccountLogEntry, 'type' | 'payload'>): BlobReferencedByLogEntry[] {
  const blobs = getLogEntryDefinition(type)?.blobs;
  return blobs === undefined || blobs === 'none' ? [] : blobs(payload);
}

export function getLogEntryDefinition(type: string): AccountLogEntryDefinition | undefined {
  return isLogEntryType(type) ? (LOG_ENTRY_DEFINITIONS[type] as AccountLogEntryDefinition) : undefined;
}

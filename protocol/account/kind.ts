/**
 * Building blocks for record kinds. Each kind has one definition under `kinds/`, which lists its entry types, their
 * patches, the user-visible objects that they change and the blobs that they reference. The compiler reports anything
 * that a new definition lacks.
 */
import { z } from 'zod';
import type { JsonObject, JsonValue } from './entry.js';
import { deepCopyJson, isJson } from './json.js';
import type { AccountRecordPatch } from './patch.js';

/** Schema for an entity id: 16 lower-case hex digits. See protocol/wire/ids.ts. */
export const entityId = z.string().regex(/^[0-9a-f]{16}$/);
export const timestampSchema = z.number().int().nonnegative();
export const accountRecordNameSchema = z.string().max(1024);
export const annotationSchema = z.string().max(65535).nullable();
export const tagListSchema = z.array(z.string().max(255)).max(200);
/**
 * Schema for any JSON value. Uses a custom check because zod cannot compile recursive schemas, which would slow down
 * every entry with such a field.
 */
export const anyJsonSchema: z.ZodType<JsonValue> = z
  .custom<JsonValue>(isJson, 'it is not a JSON value')
  .overwrite(deepCopyJson);
export const jsonObject: z.ZodType<JsonObject> = z.record(z.string(), anyJsonSchema);
export const ROLES_PER_PERMISSION_MAX = 100;
/** Schema for a list of role ids. A user's private role has the account's id. */
export const roleIdsSchema = z.array(entityId).max(ROLES_PER_PERMISSION_MAX);

/** Identifies the job run that produced a value. If runs conflict, the highest (epoch, attempt) wins. */
export const jobEpochAndAttemptSchema = z.object({
  epoch: z.number().int().nonnegative(),
  attempt: z.number().int().nonnegative(),
});
/** Fields for one part of a list that is too long for a single entry. Parts are numbered from 0. */
export const multiEntryJobListPartFields = {
  part: z.number().int().nonnegative().max(9999),
  ...jobEpochAndAttemptSchema.shape,
};

/** The object categories in which changes are counted for users. All versions expect exactly these five. */
export const CHANGED_ACCOUNT_OBJECT_KINDS = ['dataset', 'collection', 'history', 'job', 'settings'] as const;
export type ChangedAccountObjectKind = (typeof CHANGED_ACCOUNT_OBJECT_KINDS)[number];

export interface ChangedAccountObjectRef {
  kind: ChangedAccountObjectKind;
  id: string;
}

export interface BlobReferencedByLogEntry {
  blob: string;
  /** Size in bytes, or undefined if the entry does not record it. */
  size: number | undefined;
}

/** The files that a job produced, keyed by output name. */
export interface ProducedFilesByJobOutputName {
  outputs: { [output: string]: { files: readonly { blob: string; size: number }[] } };
}

export interface AccountLogEntryDefinition<S extends z.ZodObject = z.ZodObject> {
  /** A description of the entry type, for docs/design/protocol/log.md. */
  said: string;
  schema: S;
  /** Set if the payload has lists that grow with a study, and so may need several entries (log/long-entries.ts). */
  mayBeLong?: true;
  /** Returns the patches that the entry applies to records. */
  patches(payload: z.output<S>): AccountRecordPatch[];
  /**
   * The user-visible object (dataset, history, …) that a log entry of this type changes: a category, `nothing`, or a
   * function that lists the objects.
   */
  thing: ChangedAccountObjectKind | 'nothing' | ((payload: z.output<S>, account: string) => ChangedAccountObjectRef[]);
  /** Lists the blobs that the entry references, which are then replicated and retained. */
  blobs: 'none' | ((payload: z.output<S>) => BlobReferencedByLogEntry[]);
}

/** Identity function that infers the payload type of an entry definition from its schema. */
export function defineLogEntryType<S extends z.ZodObject>(
  definition: AccountLogEntryDefinition<S>,
): AccountLogEntryDefinition<S> {
  return definition;
}

/** Fields common to all records. */
export interface AccountLogRecordBase {
  id: string;
  /**
   * When this node last applied a change to the record, in ms. Monotonic per node; a burst of changes may share a
   * value.
   */
  applied: number;
  /** When the record's newest value was written, in ms by the writer's clock. Identical on all nodes. */
  writtenAt: number;
}

/** The `listedFor` index key for published records. */
export const PUBLISHED_RECORDS_INDEX_KEY = 'everybody';
/**
 * The index key for records that are published to a limited audience. It is separate, because an older version that
 * opens the store would keep the rows and list the records for everybody.
 */
export const LIMITED_RECORDS_INDEX_KEY = 'limited';

/** The precedence of a job run: the highest [epoch, attempt] wins. */
export type JobAttemptRank = [epoch: number, attempt: number];

type RequiredKeys<R> = { [K in keyof R]-?: object extends Pick<R, K> ? never : K }[keyof R];

export interface AccountRecordKindDefinition<
  R extends AccountLogRecordBase,
  Created = unknown,
  E extends { [type: string]: AccountLogEntryDefinition } = { [type: string]: AccountLogEntryDefinition },
> {
  /** Default values for required fields that the creation entry does not set. */
  defaults: Pick<R, Exclude<RequiredKeys<R>, keyof Created | keyof AccountLogRecordBase>>;
  entries: E;
  /** Whether other users can request such a record by id alone, which requires an index from id to owner. */
  isShareable?: true;
  /**
   * Returns the index keys under which a shareable record is listed: account ids, `PUBLISHED_RECORDS_INDEX_KEY`, or a
   * node with linked files.
   */
  listedFor?(record: R): string[];
  /**
   * Returns the blobs that the record currently needs. Unneeded blobs are eventually deleted
   * (protocol/log/blob-needs.ts). Called when an entry creates the record or changes a `once` or `best` field, possibly
   * before the creation entry has arrived.
   */
  needs?(
    record: Partial<R>,
    outcomeOf: (job: string) => ProducedFilesByJobOutputName | undefined,
  ): BlobReferencedByLogEntry[];
  /** Derives fields from lists that were split across entries. May be called before the creation entry has arrived. */
  fromParts?(record: Partial<R>): Partial<R>;
  /** Computes the effective record, for kinds in which a later log entry overrides a write-once field. */
  resolve?(record: Partial<R>): Partial<R>;
  /** Phantom property that carries the record type. Never set at runtime. */
  readonly record?: R;
}

/** Defines a kind of record of type `R`, whose creation entry has the payload `Created`. */
export function defineRecordKind<R extends AccountLogRecordBase, Created>() {
  return <E extends { [type: string]: AccountLogEntryDefinition }>(
    definition: AccountRecordKindDefinition<R, Created, E>,
  ) => definition;
}

/** Builds a patch that sets each payload field except `id`, with last-writer-wins. Undefined fields are skipped. */
export function createUpsertPatch(
  kind: string,
  payload: { id: string },
  options: { creates?: boolean; omit?: string[] } = {},
): AccountRecordPatch {
  const last: JsonObject = {};
  for (const field of Object.keys(payload)) {
    const value = (payload as JsonObject)[field];
    if (field !== 'id' && value !== undefined && !options.omit?.includes(field)) last[field] = value;
  }
  return options.creates ? { kind, id: payload.id, last, creates: true } : { kind, id: payload.id, last };
}

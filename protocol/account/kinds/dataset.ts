/** Log entries and records for datasets in histories and library folders. */

import { z } from 'zod';
import {
  type DatasetContentFile,
  datasetContentFileSchema,
  datasetContentSchema,
  getFileBlobs,
  getLinkedFileIndexKeys,
  type RecomputedMetadata,
  recomputedMetadataSchema,
} from '../content.js';
import { copyControlSchema } from '../copy-control.js';
import type { JsonObject } from '../entry.js';
import { getIntermediatesIndexKey, INTERMEDIATE_RUNS_INDEX_KEY } from '../intermediates.js';
import {
  type AccountLogRecordBase,
  accountRecordNameSchema,
  annotationSchema,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  type JobAttemptRank,
  jobEpochAndAttemptSchema,
  jsonObject,
  multiEntryJobListPartFields,
  roleIdsSchema,
  tagListSchema,
  timestampSchema,
} from '../kind.js';

const fields = {
  name: accountRecordNameSchema.optional(),
  extension: z.string().max(255).optional(),
  genomeBuild: z.string().max(255).optional(),
  info: z.string().max(4096).optional(),
  annotation: annotationSchema.optional(),
  tags: tagListSchema.optional(),
  deleted: z.boolean().optional(),
  visible: z.boolean().optional(),
  /** A reader other than the owner must have all of these roles. */
  access: roleIdsSchema.optional(),
  /** Roles that may change the dataset's permissions, in addition to the owner. Any one role suffices. */
  manage: roleIdsSchema.optional(),
  /** Roles that may modify a library dataset. `message` is the uploader's note. */
  modify: roleIdsSchema.optional(),
  message: z.string().max(4096).optional(),
};

/** Why a file could not be indexed as this datatype. It applies while the dataset has both. */
const indexProblemSchema = z.object({
  extension: z.string().max(255),
  blob: z.string().max(128),
  message: z.string().max(1024),
});

export const KEPT_FILES_PER_ENTRY_MAX = 500;

const created = z.object({
  id: entityId,
  history: entityId,
  /** The proposed item number: the highest seen plus one. The home node resolves collisions with `item.hid`. */
  hid: z.number().int().positive(),
  uuid: z.string().max(64),
  createdAt: timestampSchema,
  /** The job that produced the dataset or its original. If `content` is absent, it comes from that job's `output`. */
  job: entityId.optional(),
  output: z.string().max(255).optional(),
  copiedFrom: entityId.optional(),
  /** The start of the chain of copies, if `copiedFrom` is itself a copy. */
  firstOriginal: entityId.optional(),
  /** The dataset of which this one is a download or conversion. Absent up to 0.3.0. */
  derivedFrom: entityId.optional(),
  /** The run that created the dataset as an intermediate; see intermediates.ts. Absent up to 0.6.0. */
  intermediateOf: entityId.optional(),
  /** The dataset whose content this one makes again, perhaps with other bytes. Absent up to 0.6.0. */
  recomputes: entityId.optional(),
  /** The repeat whose output is now the content, because no node provided the first files. Absent up to 0.6.0. */
  restoredBy: entityId.optional(),
  /** In a copy of an HTML file: the tool output that it is, which only the original's job proves. Absent up to 0.3.0. */
  htmlSource: z
    .object({
      tool: z.string().max(255),
      toolVersion: z.string().max(255),
      output: z.string().max(255),
      blob: z.string().max(128),
    })
    .optional(),
  /** Whether `copiedFrom` is a library dataset. */
  isFromLibrary: z.boolean().optional(),
  /**
   * Set if the roles, if any, came from a Galaxy server, where they open a dataset only to those who know its id. They
   * then grant nothing, even if they are the history's defaults. Absent up to 0.3.0.
   */
  hasImportedRoles: z.literal(true).optional(),
  /** The permissions of the original, which also bind the owner of this copy. Null once released. Absent up to 0.4.0. */
  control: copyControlSchema.nullable().optional(),
  /** If present, it has the content, and `content` is a placeholder for older versions. See `hideControlledContent`. */
  guarded: z.object({ content: datasetContentSchema.optional() }).optional(),
  /** See `getQuotaSource`. Absent up to 0.4.0. */
  quotaSource: z.string().max(255).nullable().optional(),
  /**
   * The content of a copy or a discovered dataset, which no job outcome records. `made` identifies the discovering run.
   */
  content: datasetContentSchema.optional(),
  made: jobEpochAndAttemptSchema.optional(),
  ...fields,
  name: accountRecordNameSchema,
  extension: z.string().max(255),
});
type Created = Omit<z.output<typeof created>, 'id' | 'guarded'>;

export interface DatasetRecord extends AccountLogRecordBase, Created {
  purged: boolean;
  /** Set once an intermediate has become ordinary data. */
  kept?: boolean;
  /** Set if the dataset got `intermediateOf` only with its purge. Its files then have the ordinary grace period. */
  wasOrdinary?: boolean;
  /**
   * Whether the roles last set in `access` let users read the dataset even if its history is not shared with them.
   * `unknown` if 0.2.0 set the roles; undefined if `access` never changed.
   */
  grants?: boolean | 'unknown';
  /** The item number that the home node assigned to resolve a collision. Overrides `hid`. */
  settledHid?: number;
  /** The user's edits to the datatype metadata. An empty string clears a value. */
  metadata: JsonObject;
  /** The peek, blurb and metadata recomputed after a datatype change. See `getDatasetContent`. */
  inspected?: RecomputedMetadata;
  unindexed?: z.output<typeof indexProblemSchema> | null;
  /** Checksums, keyed by hash function and blob. May include blobs that the dataset no longer uses. */
  hashes?: JsonObject;
  /** Files that did not fit in `content`. They come from the run `moreFilesRank`, which may have been superseded. */
  moreFiles?: DatasetContentFile[];
  moreFilesRank?: JobAttemptRank;
  /** Marks the placeholder that a reader gets for a dataset without access to it. Never stored. */
  isWithheld?: true;
}

/** The quota source of data that counts against no quota. */
export const NO_QUOTA_SOURCE = '';

/**
 * Returns undefined if a dataset counts against its owner's quota. Otherwise returns `NO_QUOTA_SOURCE`, as for library
 * data, or the label of the store that had its own quota on an imported server.
 */
export function getQuotaSource({ quotaSource, isFromLibrary }: Partial<DatasetRecord>): string | undefined {
  return quotaSource ?? (isFromLibrary ? NO_QUOTA_SOURCE : undefined);
}

/**
 * Fills in a missing `grants` flag on a change to a dataset's `access` roles. The two fields are always written
 * together, so that a merge never pairs values from different changes.
 */
function withGrants<P extends { access?: string[] | undefined; manage?: unknown; grants?: boolean | undefined }>(
  payload: P,
) {
  if (payload.access === undefined || payload.grants !== undefined) return payload;
  // In 0.2.0, saving the permissions form unchanged wrote an empty `access` list with `manage`, which is not a grant.
  return { ...payload, grants: payload.access.length === 0 && payload.manage !== undefined ? false : 'unknown' };
}

export const datasetRecordKind = defineRecordKind<DatasetRecord, Created>()({
  defaults: { purged: false, metadata: {} },
  isShareable: true,
  listedFor: ({ purged, content, intermediateOf, kept, recomputes }) => {
    if (purged) return [];
    const ofRun = intermediateOf === undefined || kept ? [] : [getIntermediatesIndexKey(intermediateOf)];
    // Only these show that an ordinary run, whose owner has freed its intermediates, has new ones.
    if (ofRun.length > 0 && recomputes !== undefined) ofRun.push(INTERMEDIATE_RUNS_INDEX_KEY);
    return [...getLinkedFileIndexKeys([content]), ...ofRun];
  },
  needs: ({ purged, content, moreFiles = [], moreFilesRank, job, output, made: rank, restoredBy }, outcomeOf) => {
    if (purged) return [];
    if (restoredBy !== undefined)
      return [...(content?.files ?? []), ...(moreFilesRank?.[1] === rank?.attempt ? moreFiles : [])];
    const made = job === undefined || output === undefined ? undefined : outcomeOf(job)?.outputs[output];
    return [...(content?.files ?? []), ...moreFiles, ...(made?.files ?? [])];
  },
  entries: {
    'dataset.created': defineLogEntryType({
      said: 'creates a dataset in a history; includes the content for a copy or a discovered dataset',
      schema: created,
      patches: (stored) => {
        const payload = stored.guarded ? { ...stored, content: stored.guarded.content, guarded: undefined } : stored;
        const { made, content } = payload;
        if (made === undefined) return [createUpsertPatch('dataset', payload, { creates: true })];
        const rank: JobAttemptRank = [made.epoch, made.attempt];
        const best = {
          made: { rank, value: made },
          ...(content ? { content: { rank, value: content as JsonObject } } : {}),
        };
        return [{ ...createUpsertPatch('dataset', payload, { creates: true, omit: ['made', 'content'] }), best }];
      },
      thing: 'dataset',
      blobs: ({ content, guarded }) => getFileBlobs((guarded?.content ?? content)?.files),
    }),
    'dataset.controlled': defineLogEntryType({
      said: "updates the original's permissions on a controlled copy; null releases the copy",
      schema: z.object({ id: entityId, control: copyControlSchema.nullable() }),
      patches: (payload) => [createUpsertPatch('dataset', payload)],
      thing: 'dataset',
      blobs: 'none',
    }),
    'dataset.updated': defineLogEntryType({
      said: 'updates the name, datatype, genome build, metadata, flags or preview of a dataset',
      schema: z.object({
        id: entityId,
        ...fields,
        /**
         * True if the `access` roles were set explicitly for this dataset. Users with those roles can then read it even
         * if its history is not shared with them.
         */
        grants: z.boolean().optional(),
        metadata: jsonObject.optional(),
        inspected: recomputedMetadataSchema.optional(),
        /** Null once the dataset has its index. Releases up to 0.6.0 ignore it. */
        unindexed: indexProblemSchema.nullable().optional(),
      }),
      patches: (payload) => [
        {
          ...createUpsertPatch('dataset', withGrants(payload), { omit: ['metadata'] }),
          ...(payload.metadata ? { keys: { metadata: payload.metadata } } : {}),
        },
      ],
      thing: 'dataset',
      blobs: 'none',
    }),
    /** Adds content files that did not fit in the entry that set the dataset's content. */
    'dataset.files': defineLogEntryType({
      said: 'adds a batch of files to the content of a dataset',
      schema: z.object({
        id: entityId,
        ...multiEntryJobListPartFields,
        files: z.array(datasetContentFileSchema).max(1000),
        /** Replaces `files` for a controlled copy. Absent up to 0.4.0. */
        guarded: z.array(datasetContentFileSchema).max(1000).optional(),
      }),
      patches: ({ id, part, epoch, attempt, files, guarded }) => [
        { kind: 'dataset', id, best: { [`moreFiles.${part}`]: { rank: [epoch, attempt], value: guarded ?? files } } },
      ],
      thing: 'dataset',
      blobs: ({ files, guarded }) => getFileBlobs(guarded ?? files),
    }),
    'dataset.hashed': defineLogEntryType({
      said: 'records checksums of the files of a dataset, by hash function and blob',
      schema: z.object({ id: entityId, hashes: z.record(z.string().max(140), z.string().max(128)) }),
      patches: ({ id, hashes }) => [{ kind: 'dataset', id, keys: { hashes } }],
      thing: 'dataset',
      blobs: 'none',
    }),
    'dataset.kept': defineLogEntryType({
      said: 'turns an intermediate into ordinary data for good; lists the files that it has, which are then replicated',
      schema: z.object({
        id: entityId,
        files: z.array(datasetContentFileSchema.pick({ blob: true, size: true })).max(KEPT_FILES_PER_ENTRY_MAX),
      }),
      patches: ({ id }) => [{ kind: 'dataset', id, once: ['kept'] }],
      thing: 'nothing',
      blobs: ({ files }) => files,
    }),
    'dataset.purged': defineLogEntryType({
      said: 'permanently purges a dataset; with `intermediateOf`, that run may compute it again',
      schema: z.object({ id: entityId, intermediateOf: entityId.optional() }),
      patches: ({ id, intermediateOf }) => [
        intermediateOf === undefined
          ? { kind: 'dataset', id, once: ['purged'] }
          : { kind: 'dataset', id, once: ['purged', 'wasOrdinary'], last: { intermediateOf } },
      ],
      thing: 'dataset',
      blobs: 'none',
    }),
  },
});

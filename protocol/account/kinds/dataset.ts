/** Datasets of a history, or of a folder in a library. */
import { z } from 'zod';
import {
  blobsOfFiles,
  type ContentFile,
  content,
  contentFile,
  type Inspected,
  inspected,
  nodesOfLinks,
} from '../content.js';
import type { JsonObject } from '../entry.js';
import {
  annotation,
  defineKind,
  entityId,
  entry,
  type Folded,
  jsonObject,
  madeBy,
  name,
  part,
  type Rank,
  roles,
  tags,
  time,
  upsert,
} from '../kind.js';

const fields = {
  name: name.optional(),
  extension: z.string().max(255).optional(),
  genomeBuild: z.string().max(255).optional(),
  info: z.string().max(4096).optional(),
  annotation: annotation.optional(),
  tags: tags.optional(),
  deleted: z.boolean().optional(),
  visible: z.boolean().optional(),
  /** A reader other than the owner must have all of these roles. */
  access: roles.optional(),
  /** Who besides the owner may say so: who has one of these. */
  manage: roles.optional(),
  /** In a library: who besides may change it, and what whoever put it there said about it. */
  modify: roles.optional(),
  message: z.string().max(4096).optional(),
};

const created = z.object({
  id: entityId,
  history: entityId,
  /** A proposal: the largest seen + 1. The home settles collisions after a merge with `item.hid`. */
  hid: z.number().int().positive(),
  uuid: z.string().max(64),
  createdAt: time,
  /** The job that made it or its original, and the name of that output. Without `content`, the job's outcome decides. */
  job: entityId.optional(),
  output: z.string().max(255).optional(),
  copiedFrom: entityId.optional(),
  /** Only for what no outcome tells: a copy, or what was found after a run, which then says which one. */
  content: content.optional(),
  made: madeBy.optional(),
  ...fields,
  name,
  extension: z.string().max(255),
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface DatasetRecord extends Folded, Created {
  purged: boolean;
  /** Whether the last change of `access` was a grant. `unknown` if 0.2.0 wrote it; undefined if there was no change. */
  grants?: boolean | 'unknown';
  /** Set by the home after a merge; wins over `hid`. */
  settledHid?: number;
  /** What users changed of the datatype's metadata; an empty text: they said that there is none. */
  metadata: JsonObject;
  /** See `contentOf`. */
  inspected?: Inspected;
  /** Function and blob → checksum of those bytes, which it may hold no more. */
  hashes?: JsonObject;
  /** Files of its content, after those that stand there, from the run of this [epoch, attempt], which may have lost since. */
  moreFiles?: ContentFile[];
  moreFilesRank?: Rank;
}

/** Every change of `access` sets `grants` too, so that a merge never pairs the values of two different changes. */
function withGrants<P extends { access?: string[] | undefined; manage?: unknown; grants?: boolean | undefined }>(
  payload: P,
) {
  if (payload.access === undefined || payload.grants !== undefined) return payload;
  // Saving the untouched permissions form of 0.2.0 wrote an empty list together with `manage`.
  return { ...payload, grants: payload.access.length === 0 && payload.manage !== undefined ? false : 'unknown' };
}

export const dataset = defineKind<DatasetRecord, Created>()({
  defaults: { purged: false, metadata: {} },
  isShareable: true,
  listedFor: ({ purged, content }) => (purged ? [] : nodesOfLinks([content])),
  needs: ({ purged, content, moreFiles = [], job, output }, outcomeOf) => {
    if (purged) return [];
    const made = job === undefined || output === undefined ? undefined : outcomeOf(job)?.outputs[output];
    return [...(content?.files ?? []), ...moreFiles, ...(made?.files ?? [])];
  },
  entries: {
    'dataset.created': entry({
      said: 'a dataset of a history; with its content when it is a copy or was found after a run',
      schema: created,
      patches: (payload) => {
        const { made, content } = payload;
        if (made === undefined) return [upsert('dataset', payload, { creates: true })];
        const rank: Rank = [made.epoch, made.attempt];
        const best = {
          made: { rank, value: made },
          ...(content ? { content: { rank, value: content as JsonObject } } : {}),
        };
        return [{ ...upsert('dataset', payload, { creates: true, omit: ['made', 'content'] }), best }];
      },
      thing: 'dataset',
      blobs: ({ content }) => blobsOfFiles(content?.files),
    }),
    'dataset.updated': entry({
      said: 'its name, datatype, build, metadata, marks, and what looking at its bytes again gave',
      schema: z.object({
        id: entityId,
        ...fields,
        /** True if `access` was chosen for this dataset, so that it also admits readers outside shared histories. */
        grants: z.boolean().optional(),
        metadata: jsonObject.optional(),
        inspected: inspected.optional(),
      }),
      patches: (payload) => [
        {
          ...upsert('dataset', withGrants(payload), { omit: ['metadata'] }),
          ...(payload.metadata ? { keys: { metadata: payload.metadata } } : {}),
        },
      ],
      thing: 'dataset',
      blobs: 'none',
    }),
    /** More files of its content than the entry that decides it has room for. */
    'dataset.files': entry({
      said: 'more files of its content, a part',
      schema: z.object({ id: entityId, ...part, files: z.array(contentFile).max(1000) }),
      patches: ({ id, part, epoch, attempt, files }) => [
        { kind: 'dataset', id, best: { [`moreFiles.${part}`]: { rank: [epoch, attempt], value: files } } },
      ],
      thing: 'dataset',
      blobs: ({ files }) => blobsOfFiles(files),
    }),
    'dataset.hashed': entry({
      said: 'checksums of its files, each by its function and the blob',
      schema: z.object({ id: entityId, hashes: z.record(z.string().max(140), z.string().max(128)) }),
      patches: ({ id, hashes }) => [{ kind: 'dataset', id, keys: { hashes } }],
      thing: 'dataset',
      blobs: 'none',
    }),
    'dataset.purged': entry({
      said: 'it is gone for good',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'dataset', id, once: ['purged'] }],
      thing: 'dataset',
      blobs: 'none',
    }),
  },
});

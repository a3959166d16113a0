/** Log entries for uploads that were unfinished or unused when their account moved to another home node. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  type BlobReferencedByLogEntry,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  timestampSchema,
} from '../kind.js';

/** The state of an upload at the time of the handover. */
const carriedFile = z.object({
  /** The blob with the bytes received so far. Undefined if none were received. */
  blob: z.string().max(128).optional(),
  offset: z.number().int().nonnegative(),
  /** The upload's total size in bytes. Undefined if the client had not declared it yet. */
  size: z.number().int().nonnegative().optional(),
  metadata: z.record(z.string().max(1024), z.string().max(16_384).nullable()),
  carriedAt: timestampSchema,
});

/** An upload handed over between nodes. `file` becomes null once a home node has restored the upload. */
const carried = z.object({ id: z.string().regex(/^[0-9a-f]{32}$/), file: carriedFile.nullable() });
type Carried = Omit<z.output<typeof carried>, 'id'>;

export interface HandedOverUploadRecord extends AccountLogRecordBase, Carried {}

function getUploadBlobs(file: Carried['file'] | undefined): BlobReferencedByLogEntry[] {
  return file?.blob === undefined ? [] : [{ blob: file.blob, size: file.offset }];
}

export const handedOverUploadKind = defineRecordKind<HandedOverUploadRecord, Carried>()({
  defaults: {},
  needs: ({ file }) => getUploadBlobs(file),
  entries: {
    'upload.carried': defineLogEntryType({
      said: 'hands an unfinished or unused upload to the next home node as a blob; null once a home node has restored it',
      schema: carried,
      patches: (payload) => [createUpsertPatch('upload', payload, { creates: true })],
      thing: 'nothing',
      blobs: ({ file }) => getUploadBlobs(file),
    }),
  },
});

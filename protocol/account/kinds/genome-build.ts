/** Log entries and records for custom genome builds. Chromosome lengths are stored in a text blob. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  accountRecordNameSchema,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  timestampSchema,
} from '../kind.js';

const created = z.object({
  id: entityId,
  createdAt: timestampSchema,
  /** The build key (dbkey) that datasets refer to. */
  key: z.string().min(1).max(255),
  name: accountRecordNameSchema,
  lengths: z.object({ blob: z.string().max(128), size: z.number().int().nonnegative() }),
  chromosomes: z.number().int().nonnegative(),
  /** The FASTA dataset from which the build was created. */
  fasta: entityId.optional(),
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface CustomGenomeBuildRecord extends AccountLogRecordBase, Created {
  deleted: boolean;
}

export const customGenomeBuildRecordKind = defineRecordKind<CustomGenomeBuildRecord, Created>()({
  defaults: { deleted: false },
  needs: ({ deleted, lengths }) => (deleted || lengths === undefined ? [] : [lengths]),
  entries: {
    'genome_build.created': defineLogEntryType({
      said: 'creates a custom genome build with its chromosome lengths',
      schema: created,
      patches: (payload) => [createUpsertPatch('genomeBuild', payload, { creates: true })],
      thing: 'settings',
      blobs: ({ lengths }) => [lengths],
    }),
    'genome_build.deleted': defineLogEntryType({
      said: 'deletes a custom genome build',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'genomeBuild', id, once: ['deleted'] }],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

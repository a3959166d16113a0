/** Genomes that a user named herself, to mark her data with: each with the lengths of its chromosomes, a blob of lines. */
import { z } from 'zod';
import { defineKind, entityId, entry, type Folded, name, time, upsert } from '../kind.js';

const created = z.object({
  id: entityId,
  createdAt: time,
  /** What datasets are marked with. */
  key: z.string().min(1).max(255),
  name,
  lengths: z.object({ blob: z.string().max(128), size: z.number().int().nonnegative() }),
  chromosomes: z.number().int().nonnegative(),
  /** The dataset of sequences that it was made of. */
  fasta: entityId.optional(),
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface GenomeBuildRecord extends Folded, Created {
  deleted: boolean;
}

export const genomeBuild = defineKind<GenomeBuildRecord, Created>()({
  defaults: { deleted: false },
  needs: ({ deleted, lengths }) => (deleted || lengths === undefined ? [] : [lengths]),
  entries: {
    'genome_build.created': entry({
      said: 'a genome that its owner named, and the lengths of its chromosomes',
      schema: created,
      patches: (payload) => [upsert('genomeBuild', payload, { creates: true })],
      thing: 'settings',
      blobs: ({ lengths }) => [lengths],
    }),
    'genome_build.deleted': entry({
      said: 'the genome is no longer offered',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'genomeBuild', id, once: ['deleted'] }],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

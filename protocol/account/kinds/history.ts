/** Log entries and records for histories and their item numbers. */
import { z } from 'zod';
import { annotation, defineKind, entityId, entry, type Folded, name, roles, tags, time, upsert } from '../kind.js';
import { type Shown, sharedEntry, shownTo } from './shown.js';

const fields = {
  name: name.optional(),
  annotation: annotation.optional(),
  tags: tags.optional(),
  deleted: z.boolean().optional(),
  archived: z.boolean().optional(),
  published: z.boolean().optional(),
  importable: z.boolean().optional(),
  slug: z.string().max(255).nullable().optional(),
  genomeBuild: z.string().max(255).optional(),
  /** Default access roles for new datasets in this history. */
  newAccess: roles.optional(),
};

const created = z.object({ id: entityId, createdAt: time, ...fields, name });
type Created = Omit<z.output<typeof created>, 'id'>;

export interface HistoryRecord extends Folded, Created, Pick<Shown, 'sharedWith' | 'wasShared'> {
  purged: boolean;
}

export const history = defineKind<HistoryRecord, Created>()({
  defaults: { purged: false, sharedWith: {} },
  isShareable: true,
  listedFor: shownTo,
  entries: {
    'history.created': entry({
      said: 'creates a history',
      schema: created,
      patches: (payload) => [upsert('history', payload, { creates: true })],
      thing: 'history',
      blobs: 'none',
    }),
    'history.updated': entry({
      said: 'updates the name, tags, annotation or flags of a history',
      schema: z.object({ id: entityId, ...fields }),
      patches: (payload) => [upsert('history', payload)],
      thing: 'history',
      blobs: 'none',
    }),
    'history.shared': sharedEntry('history', 'history'),
    'history.purged': entry({
      said: 'permanently purges a history',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'history', id, once: ['purged'] }],
      thing: 'history',
      blobs: 'none',
    }),
    'item.hid': entry({
      said: 'sets the final number of a history item, as assigned by the home node',
      schema: z.object({ kind: z.enum(['dataset', 'collection']), id: entityId, hid: z.number().int().positive() }),
      // Use a separate field, so that a late creation entry cannot overwrite the number that the home node assigned.
      patches: ({ kind, id, hid }) => [{ kind, id, last: { settledHid: hid } }],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});

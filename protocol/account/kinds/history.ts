/** Histories, and the numbers of what is in them. */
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
  /** What `access` of datasets made in it will be. */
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
      said: 'a history',
      schema: created,
      patches: (payload) => [upsert('history', payload, { creates: true })],
      thing: 'history',
      blobs: 'none',
    }),
    'history.updated': entry({
      said: 'its name, tags, annotation, marks',
      schema: z.object({ id: entityId, ...fields }),
      patches: (payload) => [upsert('history', payload)],
      thing: 'history',
      blobs: 'none',
    }),
    'history.shared': sharedEntry('history', 'history'),
    'history.purged': entry({
      said: 'it is gone for good',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'history', id, once: ['purged'] }],
      thing: 'history',
      blobs: 'none',
    }),
    'item.hid': entry({
      said: 'the number in the history that the home has settled',
      schema: z.object({ kind: z.enum(['dataset', 'collection']), id: entityId, hid: z.number().int().positive() }),
      // A field of its own: a proposal in a late creation entry must not undo what the home settled.
      patches: ({ kind, id, hid }) => [{ kind, id, last: { settledHid: hid } }],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});

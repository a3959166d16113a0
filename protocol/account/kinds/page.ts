/** Log entries and records for Galaxy pages and their revisions. */
import { z } from 'zod';
import { annotation, defineKind, entityId, entry, type Folded, name, part, tags, time, upsert } from '../kind.js';
import { type Shown, sharedEntry, shownTo } from './shown.js';

const fields = {
  title: name.optional(),
  annotation: annotation.optional(),
  tags: tags.optional(),
  deleted: z.boolean().optional(),
  published: z.boolean().optional(),
  importable: z.boolean().optional(),
  slug: z.string().max(255).nullable().optional(),
};

const created = z.object({ id: entityId, createdAt: time, history: entityId.optional(), ...fields, title: name });
type Created = Omit<z.output<typeof created>, 'id'>;

export interface PageRecord extends Folded, Created, Pick<Shown, 'sharedWith'> {}

export const page = defineKind<PageRecord, Created>()({
  defaults: { sharedWith: {} },
  isShareable: true,
  listedFor: shownTo,
  entries: {
    'page.created': entry({
      said: 'creates a page',
      schema: created,
      patches: (payload) => [upsert('page', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'page.updated': entry({
      said: 'updates the title, tags, annotation or flags of a page',
      schema: z.object({ id: entityId, ...fields }),
      patches: (payload) => [upsert('page', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
    'page.shared': sharedEntry('page', 'settings'),
  },
});

const revised = z.object({
  id: entityId,
  page: entityId,
  createdAt: time,
  title: name,
  format: z.enum(['markdown', 'html']),
  /** The source of the edit, in Galaxy's terms: user, restore, … */
  source: z.string().max(255).optional(),
  /** The number of `page.text` entries that hold the revision's text. */
  parts: z.number().int().nonnegative(),
});
type Revised = Omit<z.output<typeof revised>, 'id'>;

export interface PageRevisionRecord extends Folded, Revised {
  /** The revision's text, in parts to be concatenated. */
  text?: string[];
}

export const pageRevision = defineKind<PageRevisionRecord, Revised>()({
  defaults: {},
  entries: {
    'page.revised': entry({
      said: 'creates a page revision',
      schema: revised,
      patches: (payload) => [upsert('pageRevision', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'page.text': entry({
      said: 'stores one part of the text of a page revision',
      schema: z.object({ id: entityId, ...part, text: z.string().max(16_384) }),
      patches: ({ id, part, epoch, attempt, text }) => [
        { kind: 'pageRevision', id, best: { [`text.${part}`]: { rank: [epoch, attempt], value: [text] } } },
      ],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

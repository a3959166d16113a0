/** Log entries and records for Galaxy pages and their revisions. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  accountRecordNameSchema,
  annotationSchema,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  multiEntryJobListPartFields,
  tagListSchema,
  timestampSchema,
} from '../kind.js';
import {
  defineSharingLogEntryType,
  getSharingAudienceIndexKeys,
  importedUpdateSchema,
  type SharingFields,
} from './shareable.js';

const fields = {
  title: accountRecordNameSchema.optional(),
  annotation: annotationSchema.optional(),
  tags: tagListSchema.optional(),
  deleted: z.boolean().optional(),
  published: z.boolean().optional(),
  importable: z.boolean().optional(),
  slug: z.string().max(255).nullable().optional(),
  importedUpdate: importedUpdateSchema.optional(),
};

export const PAGE_UNSHARED_IDS_MAX = 1000;

const created = z.object({
  id: entityId,
  createdAt: timestampSchema,
  history: entityId.optional(),
  /** The invocation whose report the page started from. */
  invocation: entityId.optional(),
  /** Ids in that report that are not items of the run. The page never shares them. Absent up to 0.3.0. */
  unsharedIds: z.array(entityId).max(PAGE_UNSHARED_IDS_MAX).optional(),
  ...fields,
  title: accountRecordNameSchema,
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface PageRecord extends AccountLogRecordBase, Created, Pick<SharingFields, 'sharedWith' | 'audience'> {
  finalUpdateTime?: number;
}

export const galaxyPageRecordKind = defineRecordKind<PageRecord, Created>()({
  defaults: { sharedWith: {} },
  isShareable: true,
  listedFor: getSharingAudienceIndexKeys,
  entries: {
    'page.created': defineLogEntryType({
      said: 'creates a page',
      schema: created,
      patches: (payload) => [createUpsertPatch('page', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'page.updated': defineLogEntryType({
      said: 'updates the title, tags, annotation or flags of a page',
      schema: z.object({ id: entityId, ...fields }),
      patches: (payload) => [createUpsertPatch('page', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
    'page.shared': defineSharingLogEntryType('page', 'settings'),
  },
});

const revised = z.object({
  id: entityId,
  page: entityId,
  createdAt: timestampSchema,
  /** Set by an import, whose own time is not shown. */
  finalUpdateTime: timestampSchema.optional(),
  title: accountRecordNameSchema,
  format: z.enum(['markdown', 'html']),
  /** The source of the edit, in Galaxy's terms: user, restore, … */
  source: z.string().max(255).optional(),
  /** The number of `page.text` entries that hold the revision's text. */
  parts: z.number().int().nonnegative(),
});
type Revised = Omit<z.output<typeof revised>, 'id'>;

export interface PageRevisionRecord extends AccountLogRecordBase, Revised {
  /** The revision's text, in parts to be concatenated. */
  text?: string[];
}

export const pageRevisionRecordKind = defineRecordKind<PageRevisionRecord, Revised>()({
  defaults: {},
  entries: {
    'page.revised': defineLogEntryType({
      said: 'creates a page revision',
      schema: revised,
      patches: (payload) => [createUpsertPatch('pageRevision', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'page.text': defineLogEntryType({
      said: 'stores one part of the text of a page revision',
      schema: z.object({ id: entityId, ...multiEntryJobListPartFields, text: z.string().max(16_384) }),
      patches: ({ id, part, epoch, attempt, text }) => [
        { kind: 'pageRevision', id, best: { [`text.${part}`]: { rank: [epoch, attempt], value: [text] } } },
      ],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

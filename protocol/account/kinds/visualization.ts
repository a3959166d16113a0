/** Log entries and records for saved visualisations and their revisions. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  accountRecordNameSchema,
  annotationSchema,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  jsonObject,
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
  genomeBuild: z.string().max(255).nullable().optional(),
  tags: tagListSchema.optional(),
  deleted: z.boolean().optional(),
  published: z.boolean().optional(),
  importable: z.boolean().optional(),
  slug: z.string().max(255).nullable().optional(),
  importedUpdate: importedUpdateSchema.optional(),
};

const created = z.object({
  id: entityId,
  createdAt: timestampSchema,
  /** The name of the visualisation plugin. */
  type: z.string().max(255),
  ...fields,
  title: accountRecordNameSchema,
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface VisualizationRecord
  extends AccountLogRecordBase,
    Created,
    Pick<SharingFields, 'sharedWith' | 'audience'> {
  finalUpdateTime?: number;
}

export const visualizationRecordKind = defineRecordKind<VisualizationRecord, Created>()({
  defaults: { sharedWith: {} },
  isShareable: true,
  listedFor: getSharingAudienceIndexKeys,
  entries: {
    'visualization.created': defineLogEntryType({
      said: 'creates a saved visualisation',
      schema: created,
      patches: (payload) => [createUpsertPatch('visualization', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'visualization.updated': defineLogEntryType({
      said: 'updates the title, tags, annotation or flags of a visualisation',
      schema: z.object({ id: entityId, ...fields }),
      patches: (payload) => [createUpsertPatch('visualization', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
    'visualization.shared': defineSharingLogEntryType('visualization', 'settings'),
  },
});

const revised = z.object({
  id: entityId,
  visualization: entityId,
  createdAt: timestampSchema,
  /** Set by an import, whose own time is not shown. */
  finalUpdateTime: timestampSchema.optional(),
  title: accountRecordNameSchema,
  genomeBuild: z.string().max(255).nullable().optional(),
  /** Datasets, settings and tracks, in the visualisation plugin's own format. */
  config: jsonObject,
});
type Revised = Omit<z.output<typeof revised>, 'id'>;

export interface VisualizationRevisionRecord extends AccountLogRecordBase, Revised {}

export const visualizationRevisionRecordKind = defineRecordKind<VisualizationRevisionRecord, Revised>()({
  defaults: {},
  entries: {
    'visualization.revised': defineLogEntryType({
      said: 'creates a revision of the configuration of a visualisation',
      schema: revised,
      patches: (payload) => [createUpsertPatch('visualizationRevision', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

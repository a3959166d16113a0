/** Log entries and records for saved visualisations and their revisions. */
import { z } from 'zod';
import { annotation, defineKind, entityId, entry, type Folded, jsonObject, name, tags, time, upsert } from '../kind.js';
import { type Shown, sharedEntry, shownTo } from './shown.js';

const fields = {
  title: name.optional(),
  annotation: annotation.optional(),
  genomeBuild: z.string().max(255).nullable().optional(),
  tags: tags.optional(),
  deleted: z.boolean().optional(),
  published: z.boolean().optional(),
  importable: z.boolean().optional(),
  slug: z.string().max(255).nullable().optional(),
};

const created = z.object({
  id: entityId,
  createdAt: time,
  /** The name of the visualisation plugin. */
  type: z.string().max(255),
  ...fields,
  title: name,
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface VisualizationRecord extends Folded, Created, Pick<Shown, 'sharedWith'> {}

export const visualization = defineKind<VisualizationRecord, Created>()({
  defaults: { sharedWith: {} },
  isShareable: true,
  listedFor: shownTo,
  entries: {
    'visualization.created': entry({
      said: 'creates a saved visualisation',
      schema: created,
      patches: (payload) => [upsert('visualization', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'visualization.updated': entry({
      said: 'updates the title, tags, annotation or flags of a visualisation',
      schema: z.object({ id: entityId, ...fields }),
      patches: (payload) => [upsert('visualization', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
    'visualization.shared': sharedEntry('visualization', 'settings'),
  },
});

const revised = z.object({
  id: entityId,
  visualization: entityId,
  createdAt: time,
  title: name,
  genomeBuild: z.string().max(255).nullable().optional(),
  /** Datasets, settings and tracks, in the visualisation plugin's own format. */
  config: jsonObject,
});
type Revised = Omit<z.output<typeof revised>, 'id'>;

export interface VisualizationRevisionRecord extends Folded, Revised {}

export const visualizationRevision = defineKind<VisualizationRevisionRecord, Revised>()({
  defaults: {},
  entries: {
    'visualization.revised': entry({
      said: 'creates a revision of the configuration of a visualisation',
      schema: revised,
      patches: (payload) => [upsert('visualizationRevision', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

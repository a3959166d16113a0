/** Workflows, and every version of what they do. */
import { z } from 'zod';
import { annotation, defineKind, entityId, entry, type Folded, name, part, tags, time, upsert } from '../kind.js';
import { type Shown, sharedEntry, shownTo } from './shown.js';

const fields = {
  name: name.optional(),
  annotation: annotation.optional(),
  tags: tags.optional(),
  deleted: z.boolean().optional(),
  hidden: z.boolean().optional(),
  published: z.boolean().optional(),
  importable: z.boolean().optional(),
  slug: z.string().max(255).nullable().optional(),
  showInToolPanel: z.boolean().optional(),
};

const created = z.object({
  id: entityId,
  createdAt: time,
  ...fields,
  name,
  /** Where it was brought from: a link, or an address in a registry of workflows. */
  source: z.string().max(4096).optional(),
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface WorkflowRecord extends Folded, Created, Pick<Shown, 'sharedWith'> {}

export const workflow = defineKind<WorkflowRecord, Created>()({
  defaults: { sharedWith: {} },
  isShareable: true,
  listedFor: shownTo,
  entries: {
    'workflow.created': entry({
      said: 'a workflow',
      schema: created,
      patches: (payload) => [upsert('workflow', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'workflow.updated': entry({
      said: 'its name, tags, annotation, marks',
      schema: z.object({ id: entityId, ...fields }),
      patches: (payload) => [upsert('workflow', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
    'workflow.shared': sharedEntry('workflow', 'settings'),
  },
});

/** How many UUIDs are kept with one version: an entry has room for them. */
export const WORKFLOW_UUIDS_MAX = 500;

const revised = z.object({
  id: entityId,
  workflow: entityId,
  createdAt: time,
  steps: z.number().int().nonnegative(),
  /** In how many parts its definition is. */
  parts: z.number().int().positive(),
  /** Its own UUID and those of the workflows within it, in lower case; left out when one is none, or they are many. */
  uuids: z.array(z.guid()).min(1).max(WORKFLOW_UUIDS_MAX).optional(),
  /** The steps in which a bundled tool may answer for a Tool Shed id. 0.2.0 wrote no list, and allowed it in all. */
  standIns: z.array(z.number().int().nonnegative()).max(10_000).optional(),
});
type Revised = Omit<z.output<typeof revised>, 'id'>;

export interface WorkflowVersionRecord extends Folded, Revised {
  /** Galaxy's `.ga`, as JSON, gzip and base64, to be joined. */
  definition?: string[];
}

export const workflowVersion = defineKind<WorkflowVersionRecord, Revised>()({
  defaults: {},
  entries: {
    'workflow.revised': entry({
      said: 'another version of a workflow',
      schema: revised,
      patches: (payload) => [upsert('workflowVersion', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'workflow.definition': entry({
      said: 'what that version does: Galaxy’s `.ga` as gzip and base64, a part',
      schema: z.object({ id: entityId, ...part, definition: z.base64().max(32_768) }),
      patches: ({ id, part, epoch, attempt, definition }) => [
        {
          kind: 'workflowVersion',
          id,
          best: { [`definition.${part}`]: { rank: [epoch, attempt], value: [definition] } },
        },
      ],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

/** Log entries and records for workflows and their versions. */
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
  name: accountRecordNameSchema.optional(),
  annotation: annotationSchema.optional(),
  tags: tagListSchema.optional(),
  deleted: z.boolean().optional(),
  hidden: z.boolean().optional(),
  published: z.boolean().optional(),
  importable: z.boolean().optional(),
  slug: z.string().max(255).nullable().optional(),
  importedUpdate: importedUpdateSchema.optional(),
  showInToolPanel: z.boolean().optional(),
};

const created = z.object({
  id: entityId,
  createdAt: timestampSchema,
  ...fields,
  name: accountRecordNameSchema,
  /** The URL or workflow registry address from which the workflow was imported. */
  source: z.string().max(4096).optional(),
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface WorkflowRecord extends AccountLogRecordBase, Created, Pick<SharingFields, 'sharedWith' | 'audience'> {
  finalUpdateTime?: number;
}

export const workflowKind = defineRecordKind<WorkflowRecord, Created>()({
  defaults: { sharedWith: {} },
  isShareable: true,
  listedFor: getSharingAudienceIndexKeys,
  entries: {
    'workflow.created': defineLogEntryType({
      said: 'creates a workflow',
      schema: created,
      patches: (payload) => [createUpsertPatch('workflow', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'workflow.updated': defineLogEntryType({
      said: 'updates the name, tags, annotation or flags of a workflow',
      schema: z.object({ id: entityId, ...fields }),
      patches: (payload) => [createUpsertPatch('workflow', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
    'workflow.shared': defineSharingLogEntryType('workflow', 'settings'),
  },
});

/** Maximum number of UUIDs stored with a workflow version, so that they fit in one entry. */
export const UUIDS_PER_WORKFLOW_VERSION_MAX = 500;

/** Length of the parts into which the encoded definition of a workflow version is split. */
export const WORKFLOW_DEFINITION_PART_CHARS = 32_768;

const revised = z.object({
  id: entityId,
  workflow: entityId,
  createdAt: timestampSchema,
  /** Set by an import, whose own time is not shown. */
  finalUpdateTime: timestampSchema.optional(),
  steps: z.number().int().nonnegative(),
  /** The number of `workflow.definition` entries that hold the definition. */
  parts: z.number().int().positive(),
  /** Lower-case UUIDs of the workflow and its subworkflows. Omitted if one is invalid or there are too many. */
  uuids: z.array(z.guid()).min(1).max(UUIDS_PER_WORKFLOW_VERSION_MAX).optional(),
  /**
   * The steps in which a bundled tool may substitute for a Tool Shed tool. 0.2.0 wrote no list and allowed this in all
   * steps.
   */
  standIns: z.array(z.number().int().nonnegative()).max(10_000).optional(),
  /** Set if the URL of a default file in the definition is sealed. */
  hasSecrets: z.literal(true).optional(),
});
type Revised = Omit<z.output<typeof revised>, 'id'>;

export interface WorkflowVersionRecord extends AccountLogRecordBase, Revised {
  /** The workflow as gzipped, base64-encoded `.ga` JSON, in parts to be concatenated. */
  definition?: string[];
  /** Marks the placeholder that a reader gets for a version that was never shared. Never stored. */
  isWithheld?: true;
}

export const workflowVersionKind = defineRecordKind<WorkflowVersionRecord, Revised>()({
  defaults: {},
  entries: {
    'workflow.revised': defineLogEntryType({
      said: 'creates a workflow version',
      schema: revised,
      patches: (payload) => [createUpsertPatch('workflowVersion', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'workflow.definition': defineLogEntryType({
      said: 'stores one part of the definition of a workflow version: Galaxy’s `.ga` format, gzipped and base64-encoded',
      schema: z.object({
        id: entityId,
        ...multiEntryJobListPartFields,
        definition: z.base64().max(WORKFLOW_DEFINITION_PART_CHARS),
      }),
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

/** Log entries and records for tool requests (`POST /api/jobs`) and the jobs that they create. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  jsonObject,
  multiEntryJobListPartFields,
  timestampSchema,
} from '../kind.js';

const created = z.object({
  id: entityId,
  history: entityId,
  createdAt: timestampSchema,
  /** The request body. Its inputs are omitted if they are long and the release gate is shut. */
  request: jsonObject,
  /** Implicit output collections by output name, if the tool was mapped over collections. */
  implicit: z.record(z.string().max(255), entityId).optional(),
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface ToolRequestRecord extends AccountLogRecordBase, Created {
  jobs?: string[];
}

export const toolRequestRecordKind = defineRecordKind<ToolRequestRecord, Created>()({
  defaults: {},
  entries: {
    'tool_request.created': defineLogEntryType({
      said: 'creates a tool request whose status the client can poll',
      schema: created,
      mayBeLong: true,
      patches: (payload) => [createUpsertPatch('toolRequest', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
    'tool_request.jobs': defineLogEntryType({
      said: 'adds a batch of jobs to a tool request',
      schema: z.object({ id: entityId, ...multiEntryJobListPartFields, jobs: z.array(entityId).max(1000) }),
      patches: ({ id, part, epoch, attempt, jobs }) => [
        { kind: 'toolRequest', id, best: { [`jobs.${part}`]: { rank: [epoch, attempt], value: jobs } } },
      ],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});

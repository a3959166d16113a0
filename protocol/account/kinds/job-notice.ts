/** Log entries and records for requests to be e-mailed when jobs finish. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  timestampSchema,
} from '../kind.js';

/** Maximum number of jobs in one e-mail notification request. */
export const JOBS_PER_EMAIL_REQUEST_MAX = 1000;

const requested = z.object({
  id: entityId,
  jobs: z.array(entityId).min(1).max(JOBS_PER_EMAIL_REQUEST_MAX),
  createdAt: timestampSchema,
});
type Requested = Omit<z.output<typeof requested>, 'id'>;

export interface JobEmailRequestRecord extends AccountLogRecordBase, Requested {
  sent: boolean;
}

export const jobEmailRequestRecordKind = defineRecordKind<JobEmailRequestRecord, Requested>()({
  defaults: { sent: false },
  entries: {
    'notice.asked': defineLogEntryType({
      said: 'requests an e-mail when the listed jobs have finished',
      schema: requested,
      patches: (payload) => [createUpsertPatch('jobNotice', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
    'notice.sent': defineLogEntryType({
      said: 'records that the job notification e-mail is being sent',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'jobNotice', id, once: ['sent'] }],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});

/** Log entries and records for requests to be e-mailed when jobs finish. */
import { z } from 'zod';
import { defineKind, entityId, entry, type Folded, time, upsert } from '../kind.js';

/** Maximum number of jobs in one e-mail notification request. */
export const NOTICE_JOBS_MAX = 1000;

const requested = z.object({
  id: entityId,
  jobs: z.array(entityId).min(1).max(NOTICE_JOBS_MAX),
  createdAt: time,
});
type Requested = Omit<z.output<typeof requested>, 'id'>;

export interface JobNoticeRecord extends Folded, Requested {
  sent: boolean;
}

export const jobNotice = defineKind<JobNoticeRecord, Requested>()({
  defaults: { sent: false },
  entries: {
    'notice.asked': entry({
      said: 'requests an e-mail when the listed jobs have finished',
      schema: requested,
      patches: (payload) => [upsert('jobNotice', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
    'notice.sent': entry({
      said: 'records that the job notification e-mail is being sent',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'jobNotice', id, once: ['sent'] }],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});

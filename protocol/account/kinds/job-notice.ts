/** That its owner wants an e-mail when some jobs have ended. */
import { z } from 'zod';
import { defineKind, entityId, entry, type Folded, time, upsert } from '../kind.js';

/** Jobs of one entry. */
export const NOTICE_JOBS_MAX = 1000;

const asked = z.object({
  id: entityId,
  jobs: z.array(entityId).min(1).max(NOTICE_JOBS_MAX),
  createdAt: time,
});
type Asked = Omit<z.output<typeof asked>, 'id'>;

export interface JobNoticeRecord extends Folded, Asked {
  sent: boolean;
}

export const jobNotice = defineKind<JobNoticeRecord, Asked>()({
  defaults: { sent: false },
  entries: {
    'notice.asked': entry({
      said: 'an e-mail is wanted when these jobs have ended',
      schema: asked,
      patches: (payload) => [upsert('jobNotice', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
    'notice.sent': entry({
      said: 'the e-mail is on its way',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'jobNotice', id, once: ['sent'] }],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});

/**
 * `/galaxy/handover/1`, between nodes: idempotent job status calls between the node that runs a job and the account's
 * home. Outcomes are in outcome.ts. See docs/design/protocol/handover.md.
 */
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';
import { entityId, shortTextSchema } from './shapes.js';

/** Maximum number of jobs in one status request. */
export const JOB_STATUSES_PER_CALL_MAX = 500;

/** Tells the home node that the executing node has abandoned a job and will send no outcome. */
export const jobAbandonedCall = defineCall({
  protocol: 'handover',
  name: 'gave-up',
  request: z.object({ account: entityId, job: entityId, reason: shortTextSchema }),
  response: z.object({}),
});

/** Asks an executing node for the status of jobs. It reports `unknown` for jobs that it does not have. */
export const jobStatusCall = defineCall({
  protocol: 'handover',
  name: 'job-words',
  request: z.object({
    jobs: z.array(z.object({ account: entityId, job: entityId })).max(JOB_STATUSES_PER_CALL_MAX),
  }),
  response: z.object({
    /** One status per job, in request order. */
    words: z.array(z.enum(['running', 'finished', 'unknown'])).max(JOB_STATUSES_PER_CALL_MAX),
  }),
});

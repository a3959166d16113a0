/** Routes for polling the state and result of asynchronous tasks: /api/tasks. */

import type { FastifyRequest } from 'fastify';
import { getJobOutcomeMessage } from '../../data/datasets/item-info.js';
import { isHistoryImportJob } from '../../data/model-store/import-job.js';
import { describeExportTask } from '../exports/export-records.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { sendTextAsQuotedJson } from '../http/text.js';
import { entityIdParam } from '../http/validation.js';

interface Task {
  state: 'PENDING' | 'STARTED' | 'SUCCESS' | 'FAILURE';
  /** The task's result or failure reason. While the task is running, its progress if it has any. */
  result: string;
}

export const asyncTaskStatusRoutes: ApiRouteRegistrar<'histories' | 'checksums' | 'archiveExports' | 'jobs'> = (
  parent,
  deps,
) => {
  const app = withRules(parent, { ids: { id: null } });
  const { histories, checksums } = deps;
  /** Looks up the task in the request path. As in Galaxy, an unknown id is reported as pending. */
  const taskOf = async (request: FastifyRequest): Promise<Task> => {
    const { view } = requireUserOrAnonymousAccount(request);
    const id = entityIdParam(request.params);
    const checksum = checksums.task(id);
    if (checksum) {
      await histories.holderOf(request.caller, checksum.dataset);
      return checksum;
    }
    const exported = view.get('export', id);
    if (exported) return describeExportTask(deps, exported);
    // A tool request is stored once its jobs exist, which is all that its task does in Galaxy.
    if (view.get('toolRequest', id)) return { state: 'SUCCESS', result: '' };
    const job = view.get('job', id);
    if (job?.cancelled && !job.outcome) return { state: 'FAILURE', result: 'The job was cancelled.' };
    if (job?.outcome === undefined) {
      const progress = job && isHistoryImportJob(job) ? deps.jobs.local(id) : undefined;
      return { state: progress?.state === 'running' ? 'STARTED' : 'PENDING', result: progress?.reason ?? '' };
    }
    return { state: job.outcome.state === 'ok' ? 'SUCCESS' : 'FAILURE', result: getJobOutcomeMessage(job) };
  };

  // Galaxy has no such route: its copies and bulk changes report no progress.
  app.get('/api/tasks/progress', reads({ historyUse: 'none' }), async (request) =>
    histories.progress.list(requireUserOrAnonymousAccount(request).view),
  );

  app.get('/api/tasks/:id/state', reads(), async (request, reply) =>
    sendTextAsQuotedJson(reply, (await taskOf(request)).state),
  );

  app.get('/api/tasks/:id/result', reads(), async (request) => {
    const { state, result } = await taskOf(request);
    return { state, result };
  });
};

/** /api/tasks: how far something is that a request began, for who was told the id of a task. */
import type { FastifyRequest } from 'fastify';
import { failureOf } from '../../data/datasets/facts.js';
import { requireHistory } from '../http/auth.js';
import type { Routes } from '../http/context.js';
import { sendText } from '../http/text.js';
import { entityIdParam } from '../http/validation.js';

interface Task {
  state: 'PENDING' | 'STARTED' | 'SUCCESS' | 'FAILURE';
  /** Empty while it goes on; of a failure the reason. */
  result: string;
}

export const taskRoutes: Routes<'histories' | 'checksums'> = (app, { histories, checksums }) => {
  /** As in Galaxy, one that nobody knows is one that waits. */
  const taskOf = async (request: FastifyRequest): Promise<Task> => {
    const { view } = requireHistory(request);
    const id = entityIdParam(request.params);
    const checksum = checksums.task(id);
    if (checksum) {
      await histories.holderOf(request.caller, checksum.dataset);
      return checksum;
    }
    const job = view.get('job', id);
    if (job?.outcome === undefined) return { state: 'PENDING', result: '' };
    return { state: job.outcome.state === 'ok' ? 'SUCCESS' : 'FAILURE', result: failureOf(job) };
  };

  app.get('/api/tasks/:id/state', async (request, reply) => sendText(reply, (await taskOf(request)).state));

  app.get('/api/tasks/:id/result', async (request) => {
    const { state, result } = await taskOf(request);
    return { state, result };
  });
};

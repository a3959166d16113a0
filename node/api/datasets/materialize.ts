/** Routes that materialise a deferred dataset by fetching its source into a new dataset in a history. */
import { z } from 'zod';
import { datasetErrors } from '../../data/datasets/errors.js';
import { toDeferredDownloadItem } from '../../jobs/submit/deferred.js';
import { requireSignedInUser } from '../http/auth.js';
import type { ApiCaller, ApiRouteRegistrar } from '../http/context.js';
import { entityId, entityIdParam, parseRequestInput } from '../http/validation.js';

const body = z.object({ source: z.enum(['hda', 'ldda']), content: entityId });

export const materializeRoutes: ApiRouteRegistrar<'datasets' | 'histories' | 'libraries' | 'jobs'> = (app, deps) => {
  const { datasets, histories, libraries, jobs } = deps;

  const found = async (caller: ApiCaller, source: 'hda' | 'ldda', id: string) => {
    if (source === 'hda') return datasets.get(datasets.held(await histories.holderOf(caller, id), id), id);
    const { view, dataset } = await libraries.dataset(caller, id);
    return datasets.facts(view, dataset);
  };

  /** Submits the fetch job and returns it as a task, whose state the client polls by the job id. */
  const materialize = async (
    caller: ApiCaller & { account: string },
    history: string,
    source: 'hda' | 'ldda',
    id: string,
  ) => {
    const facts = await found(caller, source, id);
    const { name } = facts.record;
    if (facts.purged) throw datasetErrors('is-purged', { name });
    const item = toDeferredDownloadItem({ ...facts.record, genomeBuild: facts.genomeBuild }, facts.content);
    if (item === undefined) throw datasetErrors('not-deferred', { name, state: facts.state });
    const tags = [...facts.tags];
    const { job } = await jobs.submitFetch(caller.account, {
      history,
      tool: '__DATA_FETCH__',
      items: [{ ...item, tags }],
      request: caller.request,
    });
    return { id: job, ignored: false, name: 'materialize', queue: '' };
  };

  app.post('/api/histories/:id/materialize', async (request) => {
    const caller = requireSignedInUser(request);
    const { source, content } = parseRequestInput(body, request.body);
    const history = await histories.target(caller.view, entityIdParam(request.params));
    return materialize(caller, history.id, source, content);
  });

  app.post('/api/histories/:history/contents/datasets/:id/materialize', async (request) => {
    const caller = requireSignedInUser(request);
    const history = await histories.target(caller.view, entityIdParam(request.params, 'history'));
    datasets.get(caller.view, entityIdParam(request.params), history.id);
    return materialize(caller, history.id, 'hda', entityIdParam(request.params));
  });
};

/** Routes that materialise a deferred dataset by fetching its source into a new dataset in a history. */

import { z } from 'zod';
import type { HistoryRecord } from '../../../protocol/account/records.js';
import { withDeferredSource } from '../../data/datasets/copies.js';
import { datasetErrors } from '../../data/datasets/errors.js';
import { assertCopyOpen, deriveCopyControl } from '../../data/sharing/copy-control.js';
import { deriveDatasetAccess } from '../../data/sharing/derivation.js';
import { toDeferredDownloadItem } from '../../jobs/submit/deferred.js';
import type { ApiCaller, ApiRouteRegistrar } from '../http/context.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { entityId, entityIdParam, parseRequestInput } from '../http/validation.js';

const body = z.object({ source: z.enum(['hda', 'ldda']), content: entityId });

export const materializeRoutes: ApiRouteRegistrar<'datasets' | 'histories' | 'libraries' | 'jobs'> = (app, deps) => {
  const { datasets, histories, libraries, jobs } = deps;

  const found = async (caller: ApiCaller, source: 'hda' | 'ldda', id: string) => {
    const view =
      source === 'hda'
        ? datasets.held(await histories.holderOf(caller, id), id)
        : (await libraries.dataset(caller, id)).view;
    return { view, facts: datasets.get(view, id) };
  };

  /** Submits the fetch job and returns it as a task, whose state the client polls by the job id. */
  const materialize = async (
    caller: ApiCaller & { account: string },
    { id: history, newAccess: defaults }: HistoryRecord,
    source: 'hda' | 'ldda',
    id: string,
  ) => {
    const { view, facts } = await found(caller, source, id);
    const { name } = facts.record;
    assertCopyOpen(view, facts.record);
    if (facts.purged) throw datasetErrors('is-purged', { name });
    const item = toDeferredDownloadItem(
      { ...facts.record, genomeBuild: facts.genomeBuild },
      withDeferredSource(view, id, facts.content, { changesOwner: view.account !== caller.account }),
    );
    if (item === undefined) throw datasetErrors('not-deferred', { name, state: facts.state });
    const tags = [...facts.tags];
    const derivation = { kind: 'materialisation', user: caller.account, defaults } as const;
    const access = deriveDatasetAccess(derivation, [{ view, record: facts.record }], history);
    const control = deriveCopyControl(view, facts.record, caller.account);
    const { job, outputs } = await jobs.submitFetch(caller.account, {
      history,
      tool: '__DATA_FETCH__',
      items: [{ ...item, tags }],
      deferredSource: { derivedFrom: id, ...(access && { access }), ...(control && { control }) },
      request: caller.request,
    });
    const { info, annotation, metadata } = facts.record;
    const edits = {
      ...(info && { info }),
      ...(annotation && { annotation }),
      ...(Object.keys(metadata).length > 0 && { metadata }),
    };
    for (const copy of Object.keys(edits).length > 0 ? Object.values(outputs) : [])
      await datasets.update(caller.account, copy, edits);
    return { id: job, ignored: false, name: 'materialize', queue: '' };
  };

  app.post('/api/histories/:id/materialize', async (request) => {
    const caller = requireSignedInUser(request);
    const { source, content } = parseRequestInput(body, request.body);
    const history = await histories.target(caller.view, entityIdParam(request.params));
    return materialize(caller, history, source, content);
  });

  app.post('/api/histories/:history/contents/datasets/:id/materialize', async (request) => {
    const caller = requireSignedInUser(request);
    const history = await histories.target(caller.view, entityIdParam(request.params, 'history'));
    datasets.get(caller.view, entityIdParam(request.params), history.id);
    return materialize(caller, history, 'hda', entityIdParam(request.params));
  });
};

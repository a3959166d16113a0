/**
 * /api/datasets/{id}/converted: a dataset in other datatypes. One that is asked for and not there is made by a job of the
 * converter; it stands hidden in the dataset's history, as what a tool needed converted does.
 */
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { derivedId } from '../../../protocol/wire/ids.js';
import { datasetErrors } from '../../data/datasets/errors.js';
import type { DatasetFacts } from '../../data/datasets/facts.js';
import { jobsOfTools } from '../../data/datasets/job-queries.js';
import { CONVERTER_INPUT, CONVERTER_OUTPUT } from '../../toolbox/conversions.js';
import type { ApiDeps, Routes } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { shape } from '../http/queries.js';
import { entityIdParam, parse } from '../http/validation.js';
import { datasetDetailed } from '../serializers/dataset.js';
import { chooseItemKeys } from '../serializers/item-keys.js';

type Uses = 'histories' | 'datasets' | 'datatypes' | 'toolbox' | 'jobs';

export const convertedRoutes: Routes<Uses> = (app, deps) => {
  const { histories, datasets, datatypes } = deps;

  const source = async ({ caller, params }: FastifyRequest) => {
    const id = entityIdParam(params);
    const view = datasets.held(await histories.holderOf(caller, id), id);
    return { view, facts: datasets.get(view, id) };
  };

  app.get('/api/datasets/:id/converted', async (request) => {
    const { view, facts } = await source(request);
    const readable = (await conversions(deps, view, facts)).filter(({ record }) =>
      histories.items.mayRead(request.caller, view, record),
    );
    return Object.fromEntries(readable.map(({ extension, id }) => [extension, id]));
  });

  app.get('/api/datasets/:id/converted/:ext', async (request) => {
    const { view, facts } = await source(request);
    const wanted = parse(z.object(shape), request.query);
    const { ext } = request.params as { ext: string };
    // Before anything is waited for, so that two who ask at a time ask for the same job.
    const job = nextJobId(view, facts.id, ext);
    const known = (await conversions(deps, view, facts)).findLast(({ extension }) => extension === ext);
    const found = known ?? (await convert(deps, request, view, facts, { to: ext, job }));
    if (!histories.items.mayRead(request.caller, view, found.record)) throw datasetErrors('not-accessible');
    return chooseItemKeys(found, () => datasetDetailed(found, datatypes, view.account), wanted, 'detailed');
  });
};

/** What converters made of it, or are making, and nobody has deleted; the newest last. */
async function conversions(
  { datasets, toolbox }: Pick<ApiDeps, 'datasets' | 'toolbox'>,
  view: AccountView,
  { id, extension }: DatasetFacts,
): Promise<DatasetFacts[]> {
  const tools = (toolbox.convertersOf?.(extension) ?? []).map(({ tool }) => tool);
  const isOfIt = ({ inputs, cancelled }: JobRecord) =>
    !cancelled &&
    Object.values(inputs)
      .flat()
      .some((one) => one.id === id);
  return (await jobsOfTools(view, tools, isOfIt)).reverse().flatMap(({ outputs }) => {
    const made = datasets.find(view, Object.values(outputs)[0] ?? '');
    return made && !made.deleted && made.state !== 'error' ? [made] : [];
  });
}

function nextJobId(view: AccountView, dataset: string, to: string): string {
  for (let before = 0; ; before++) {
    const id = derivedId(dataset, 'converted', to, before);
    if (view.get('job', id) === undefined) return id;
  }
}

async function convert(
  { histories, datasets, toolbox, jobs }: Pick<ApiDeps, Uses>,
  { caller }: FastifyRequest,
  view: AccountView,
  facts: DatasetFacts,
  { to, job }: { to: string; job: string },
): Promise<DatasetFacts> {
  const { id, record, genomeBuild } = facts;
  const ways = toolbox.convertersOf?.(facts.extension) ?? [];
  const way = ways.find((one) => one.to === to);
  const tool = way && toolbox.tool(way.tool);
  if (tool === undefined) {
    const others =
      ways.length > 0 ? `what can be had: ${ways.map((one) => one.to).join(', ')}` : 'nothing can be made of it';
    const reason = `cannot be made of a dataset of the datatype ${facts.extension}: ${others}`;
    throw apiErrors('bad-parameter', { parameter: `The datatype ${to.slice(0, 64)}`, reason });
  }
  // It would stand in the owner's history, and count for her.
  if (caller.account !== view.account) throw apiErrors('not-owner', { what: 'dataset' });
  if (facts.purged) throw datasetErrors('purged', { name: record.name });
  if (facts.content === undefined) throw datasetErrors('not-ready', { name: record.name, state: facts.state });
  const history = await histories.target(view, record.history);
  const submission = {
    ...{ tool: tool.id, toolVersion: tool.version, history: history.id },
    state: { [CONVERTER_INPUT]: { src: 'hda', id } },
    inputs: { [CONVERTER_INPUT]: [{ kind: 'dataset' as const, id }] },
    outputs: [
      {
        ...{ name: CONVERTER_OUTPUT, label: record.name, extension: to, hidden: true },
        ...(genomeBuild === '?' ? {} : { genomeBuild }),
      },
    ],
  };
  await jobs.submit(view.account, [submission], [], { jobs: [job], request: caller.request });
  // Another request may have made the job first.
  return datasets.get(view, view.get('job', job)?.outputs[CONVERTER_OUTPUT] ?? '');
}

/**
 * /api/datasets/{id}/converted: a dataset in other datatypes. One that is asked for and not there is made by a job of the
 * converter; it stands hidden in the dataset's history, as what a tool needed converted does.
 */
import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import type { AccountView } from '../../protocol/account/records.js';
import { derivedId } from '../../protocol/wire/ids.js';
import { datasetErrors } from '../datasets/errors.js';
import type { DatasetFacts } from '../datasets/facts.js';
import { CONVERTER_INPUT, CONVERTER_OUTPUT } from '../toolbox/conversions.js';
import type { ApiDeps, Routes } from './context.js';
import { apiErrors } from './errors.js';
import { shape } from './queries.js';
import { itemSummary } from './serializers/collection.js';
import { datasetDetailed } from './serializers/dataset.js';
import { chooseKeys } from './serializers/keys.js';
import { entityIdParam, parse } from './validation.js';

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
    const readable = conversions(deps, view, facts).filter(({ record }) =>
      histories.items.mayRead(request.caller, view, record),
    );
    return Object.fromEntries(readable.map(({ extension, id }) => [extension, id]));
  });

  app.get('/api/datasets/:id/converted/:ext', async (request) => {
    const { view, facts } = await source(request);
    const wanted = parse(z.object(shape), request.query);
    const { ext } = request.params as { ext: string };
    const known = conversions(deps, view, facts).findLast(({ extension }) => extension === ext);
    const found = known ?? (await convert(deps, request, view, facts, ext));
    if (!histories.items.mayRead(request.caller, view, found.record)) throw datasetErrors('not-accessible');
    return chooseKeys(itemSummary(found), () => datasetDetailed(found, datatypes, view.account), wanted, 'detailed');
  });
};

/** What converters made of it, or are making, and nobody has deleted; the newest last. */
function conversions(
  { datasets, toolbox }: Pick<ApiDeps, 'datasets' | 'toolbox'>,
  view: AccountView,
  { id, extension }: DatasetFacts,
): DatasetFacts[] {
  const tools = new Set((toolbox.convertersOf?.(extension) ?? []).map(({ tool }) => tool));
  return [...view.list('job')].flatMap(({ tool, inputs, outputs, cancelled }) => {
    const isOfIt = tools.has(tool) && inputs[CONVERTER_INPUT]?.some((one) => one.id === id);
    const made = isOfIt && !cancelled ? datasets.find(view, outputs[CONVERTER_OUTPUT] ?? '') : undefined;
    return made && !made.deleted && made.state !== 'error' ? [made] : [];
  });
}

async function convert(
  { histories, datasets, toolbox, jobs }: Pick<ApiDeps, Uses>,
  { caller }: FastifyRequest,
  view: AccountView,
  facts: DatasetFacts,
  to: string,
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
  // Two who ask at a time ask for the same job.
  const before = [...view.list('job')].filter(({ inputs }) => inputs[CONVERTER_INPUT]?.some((one) => one.id === id));
  const job = derivedId(id, 'converted', to, before.length);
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
  const [submitted] = await jobs.submit(view.account, [submission], [], { jobs: [job], request: caller.request });
  return datasets.get(view, submitted?.outputs[CONVERTER_OUTPUT] ?? '');
}

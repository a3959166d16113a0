/**
 * Creates the data that a request to run a tool describes instead of naming it: files and collections by URL, and the
 * collections that a `CollectionAdapter` makes of datasets.
 */
import { z } from 'zod';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { apiErrors } from '../http/errors.js';
import type { requireUserOrAnonymousAccount } from '../http/required-caller.js';
import { entityId, parseRequestInput } from '../http/validation.js';
import { parseUrlInput, planUrlInput, startUrlInput, type UrlInputDeps } from '../uploads/url-inputs.js';
import type { InputsWithCopies } from './outside-inputs.js';

type Caller = ReturnType<typeof requireUserOrAnonymousAccount>;
type Reference = { src: 'hda' | 'hdca'; id: string };

/** Each starts a job or creates a collection. */
const DESCRIBED_INPUTS_MAX = 100;

const dataset = z.object({ src: z.literal('hda'), id: entityId });
const adapterSchema = z.discriminatedUnion('adapter_type', [
  z.object({
    adapter_type: z.literal('PromoteDatasetToCollection'),
    collection_type: z.enum(['list', 'paired_or_unpaired']),
    adapting: dataset,
  }),
  z.object({
    adapter_type: z.literal('PromoteDatasetsToCollection'),
    collection_type: z.enum(['paired', 'paired_or_unpaired']),
    adapting: z.array(dataset.extend({ name: z.string().max(255) })).max(2),
  }),
]);

/** Creates the described data in the history, and refers to it. All descriptions are checked before any is acted on. */
export async function createDescribedInputs(
  deps: UrlInputDeps,
  caller: Caller,
  history: string,
  given: JsonObject,
): Promise<InputsWithCopies> {
  const found = listDescriptions(given);
  if (found.length > DESCRIBED_INPUTS_MAX) {
    const reason = `describe more than ${DESCRIBED_INPUTS_MAX} files or collections: upload them first`;
    throw apiErrors('bad-parameter', { parameter: 'The inputs', reason });
  }
  const planned = new Map<JsonObject, () => Promise<Reference>>();
  for (const description of found) planned.set(description, await plan(deps, caller, history, description));
  const created = new Map<JsonValue, Reference>();
  const discardCopies = async () => {
    for (const [description, { src, id }] of created) {
      // The elements of an adapter's collection are the user's own datasets.
      const recursive = !isAdapter(description);
      if (src === 'hda') await deps.datasets.delete(caller.account, id, { purge: true, stopsJob: true });
      else await deps.collections.delete(caller.account, id, { purge: recursive, recursive });
    }
  };
  try {
    for (const [description, create] of planned) created.set(description, await create());
  } catch (error) {
    await discardCopies();
    throw error;
  }
  const replace = (value: JsonValue): JsonValue => {
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return value.map(replace);
    const reference = created.get(value);
    if (reference) return { ...reference, ...(value.map_over_type ? { map_over_type: value.map_over_type } : {}) };
    return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, replace(one)]));
  };
  return { inputs: created.size > 0 ? (replace(given) as JsonObject) : given, discardCopies };
}

function isAdapter(value: JsonValue): boolean {
  return isObject(value) && value.src === 'CollectionAdapter';
}

/** A group of parameters may have members called `src` or `class`, so a description must also have its content. */
function listDescriptions(group: JsonObject | JsonValue[]): JsonObject[] {
  return Object.values(group).flatMap((value) => {
    if (typeof value !== 'object' || value === null) return [];
    if (Array.isArray(value)) return listDescriptions(value);
    const isFile = (value.src === 'url' || value.class === 'File') && typeof (value.url ?? value.location) === 'string';
    const isCollection = value.class === 'Collection' && Array.isArray(value.elements);
    return isFile || isCollection || isAdapter(value) ? [value] : listDescriptions(value);
  });
}

async function plan(
  deps: UrlInputDeps,
  caller: Caller,
  history: string,
  description: JsonObject,
): Promise<() => Promise<Reference>> {
  const remote = parseUrlInput(description);
  if (remote) {
    await planUrlInput(deps, caller, remote);
    return async () => {
      const { kind, id } = await startUrlInput(deps, caller, history, remote);
      return { src: kind === 'dataset' ? 'hda' : 'hdca', id };
    };
  }
  const { collection_type: type, adapting } = parseRequestInput(adapterSchema, description);
  const members = [adapting].flat();
  const { name } = deps.datasets.get(caller.view, members[0]?.id ?? '').record;
  const elements = members.map((one) => ({
    identifier: 'name' in one ? String(one.name) : type === 'list' ? name : 'unpaired',
    dataset: one.id,
  }));
  return async () => {
    const request = { history, name, type, elements, copyElements: false, hideSource: false };
    const { id } = await deps.collections.create(caller.account, request);
    await deps.collections.update(caller.account, id, { visible: false });
    return { src: 'hdca', id };
  };
}

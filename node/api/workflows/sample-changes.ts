/** Routes that add samples to a run, replace their files, or continue without them. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { sampleSheetSchema } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { SAMPLE_CHANGE_REASON_CHARS_MAX } from '../../../protocol/account/invocation-revisions.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { withoutControlCharacters } from '../../../protocol/runtime/text/text.js';
import {
  COLLECTION_ELEMENTS_MAX,
  COLLECTION_LEVELS_MAX,
  getElementsForCopy,
  type NewCollectionElement,
} from '../../data/collections/new-collection.js';
import { sampleErrors } from '../../workflows/revisions/errors.js';
import { listChangeableInputs, type SampleChangeRequest } from '../../workflows/revisions/revision.js';
import type { GivenSample, SheetRow } from '../../workflows/revisions/sample-lists.js';
import type { SampleInput } from '../../workflows/samples/run-samples.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { requireSignedInUser } from '../http/required-caller.js';
import { rules } from '../http/route-rules.js';
import { entityId, parseRequestInput } from '../http/validation.js';
import { serializeInvocationDetails } from '../serializers/invocation.js';
import { copyOutsideInputs } from '../tools/outside-inputs.js';
import { loadReadableInvocation } from './invocation-links.js';

type Reference = { src: 'hda' | 'hdca' | 'ld' | 'ldda'; id: string };
type Files = Reference | { elements: Record<string, Files> };

const sampleName = z.string().min(1).max(1024);
const reference = z.object({ src: z.enum(['hda', 'hdca', 'ld', 'ldda']), id: entityId });

function createFilesSchema(levels: number): z.ZodType<Files> {
  if (levels === 0) return reference;
  const error = 'must be {"src": "hda" or "hdca", "id": ID}, or {"elements": {NAME: FILES}}';
  return z.union([reference, z.object({ elements: z.record(sampleName, createFilesSchema(levels - 1)) })], { error });
}

const row = sampleSheetSchema.shape.rows.valueType;
const withReason = z.object({ reason: z.string().max(SAMPLE_CHANGE_REASON_CHARS_MAX).nullish() });
const withFiles = withReason.extend({
  inputs: z.record(z.string(), createFilesSchema(COLLECTION_LEVELS_MAX)).default({}),
});
const oneSample = withFiles.extend({ rows: z.record(z.string(), row).default({}) });
const severalSamples = withFiles.extend({ rows: z.record(z.string(), z.record(sampleName, row)).default({}) });
const withNames = withReason.extend({ samples: z.array(sampleName).min(1).max(COLLECTION_ELEMENTS_MAX) });
const named = z.object({ name: sampleName });
const perhapsNamed = named.partial();

/** A request in the form for several samples. */
interface Change extends Partial<z.output<typeof severalSamples>> {
  action: SampleChangeRequest['action'];
  samples?: string[];
}

type Uses =
  'invocations' | 'histories' | 'datasets' | 'collections' | 'libraries' | 'datatypes' | 'jobs' | 'releaseGate';

export const sampleChangeRoutes: ApiRouteRegistrar<Uses> = (app, deps) => {
  const change = async (request: FastifyRequest, { action, samples = [], inputs = {}, rows = {}, reason }: Change) => {
    const caller = requireSignedInUser(request);
    const run = await loadReadableInvocation(deps, request);
    const { view, record } = run;
    // An administrator uses `run_as`, so that the files are the owner's, and the record says who has acted.
    if (view.account !== caller.account) throw apiErrors('not-owner', { what: 'invocation' });
    const lists = listChangeableInputs(run);
    const given = [...new Set([...Object.keys(inputs), ...Object.keys(rows)])].map((key) => {
      if (!Object.hasOwn(inputs, key))
        throw sampleErrors('bad-input', { reason: `there are rows but no files for "${key}"` });
      return { key, input: findInput(lists, key), files: inputs[key] as Files };
    });
    if (new Set(given.map(({ input }) => input)).size < given.length)
      throw sampleErrors('bad-input', { reason: 'an input is named by both its label and its index' });
    await deps.releaseGate.require('Changing the samples of a run');
    const references = given.flatMap(({ files }) => listReferences(files));
    const copied = await copyOutsideInputs(deps, caller, record.history, { references });
    try {
      for (const [at, one] of references.entries()) Object.assign(one, (copied.inputs.references as JsonObject[])[at]);
      const collections = references.flatMap(({ src, id }) => (src === 'hdca' ? { view, id } : []));
      await deps.collections.waitUntilPopulated(collections);
      const files = new Map(
        given.map(({ key, input, files }) => [input.step, listGiven(view, input, files, rows[key])]),
      );
      const user = view.get('account', view.account)?.username ?? '';
      const by = caller.actingAdmin ? `an administrator acting as ${user}` : user;
      const why = withoutControlCharacters(reason?.replace(/\s+/g, ' ') ?? '').trim();
      const wanted = { action, names: samples, files, by, ...(why && { reason: why }) };
      await deps.invocations.changeSamples(view.account, record.id, wanted, (formats, extension) =>
        deps.datatypes.accepts(formats, extension),
      );
    } catch (error) {
      // After a failed write, the revision may yet be completed, and would need the copies.
      if (isRejection(error)) await copied.discardCopies();
      throw error;
    }
    return serializeInvocationDetails(deps.invocations.get(view, record.id), deps.jobs);
  };

  const replaceOne = (request: FastifyRequest, name: string) => {
    const { inputs, rows, reason } = parseRequestInput(oneSample, request.body ?? {});
    return change(request, {
      ...{ action: 'replace', samples: [name], reason },
      inputs: mapValues(inputs, (files) => ({ elements: { [name]: files } })),
      rows: mapValues(rows, (cells) => ({ [name]: cells })),
    });
  };

  const all = '/api/invocations/:invocation/samples';
  const options = rules({ readsTables: true, ids: { name: null } });

  app.post(all, options, (request) =>
    change(request, { action: 'add', ...parseRequestInput(severalSamples, request.body) }),
  );

  app.put(all, options, (request) => {
    // Clients and proxies remove the names "." and ".." from a path, even if they are encoded.
    const { name } = parseRequestInput(perhapsNamed, request.body);
    if (name !== undefined) return replaceOne(request, name);
    return change(request, { action: 'replace', ...parseRequestInput(severalSamples, request.body) });
  });

  app.delete(all, options, async (request) => {
    // A stranger is refused before the body is judged.
    await loadReadableInvocation(deps, request);
    return change(request, { action: 'leave_out', ...parseRequestInput(withNames, request.body) });
  });

  app.put(`${all}/:name`, options, (request) => replaceOne(request, parseRequestInput(named, request.params).name));

  app.delete(`${all}/:name`, options, (request) => {
    const { name } = parseRequestInput(named, request.params);
    const reason =
      parseRequestInput(withReason, request.body ?? {}).reason ?? parseRequestInput(withReason, request.query).reason;
    return change(request, { action: 'leave_out', samples: [name], reason });
  });
};

function isRejection(error: unknown): boolean {
  return isDomainError(error) && ['bad-request', 'not-found', 'forbidden', 'conflict'].includes(error.kind);
}

function mapValues<T, U>(values: Record<string, T>, map: (value: T) => U): Record<string, U> {
  return Object.fromEntries(Object.entries(values).map(([key, value]) => [key, map(value)]));
}

/** Finds an input by its step's index or else by its label, as the request to run a workflow does. */
function findInput(lists: readonly SampleInput[], key: string): SampleInput {
  const input =
    lists.find(({ step }) => String(step) === key) ?? lists.find(({ label }) => label === key && !/^\d+$/.test(key));
  if (input) return input;
  const known = lists.map(({ step, label }) => `"${label}" (index ${step})`).join(', ');
  throw sampleErrors('bad-input', { reason: `"${key.slice(0, 100)}" is not among the inputs with samples: ${known}` });
}

function listReferences(files: Files): Reference[] {
  return 'src' in files ? [files] : Object.values(files.elements).flatMap(listReferences);
}

function toElement([identifier, files]: [string, Files]): NewCollectionElement {
  if ('elements' in files) return { identifier, elements: Object.entries(files.elements).map(toElement) };
  return files.src === 'hdca' ? { identifier, collection: files.id } : { identifier, dataset: files.id };
}

/** Lists the samples of a list. A sample sheet also supplies their rows. */
function listGiven(
  view: AccountView,
  input: SampleInput,
  files: Files,
  rows: Record<string, SheetRow> = {},
): GivenSample[] {
  const list = 'src' in files ? view.get('collection', files.id) : undefined;
  if ('src' in files && (list === undefined || list.collectionType.startsWith('paired')))
    throw sampleErrors('bad-input', { reason: `the input "${input.label}" needs a list whose elements are samples` });
  const [own, offered] = [input.collection.sheet, list?.sheet].map((sheet) =>
    sheet?.columns.map(({ name }) => name).join(', '),
  );
  if (own && offered && own !== offered)
    throw sampleErrors('bad-input', {
      reason: `the sample sheet has the columns ${offered}, but "${input.label}" has ${own}`,
    });
  const cells = new Map(Object.entries({ ...(input.collection.sheet && list?.sheet?.rows), ...rows }));
  const elements = 'src' in files ? getElementsForCopy(view, files.id) : Object.entries(files.elements).map(toElement);
  const isUnordered = list === undefined && elements.length > 1;
  return elements.map((element) => ({ element, row: cells.get(element.identifier), isUnordered }));
}

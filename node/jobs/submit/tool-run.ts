/** Plans the jobs for a request to run a tool: resolves the parameters and determines the outputs, without writing. */
import type { SampleSheet } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { asLoadedTool } from '../../toolbox/loaded.js';
import { listToSampleSheetType, sampleSheetToListType } from '../../toolbox/parameters/collection-type.js';
import type {
  ExpandedJobParameters,
  MapOverStructure,
  Tool,
  Toolbox,
  ToolInputCollection,
  ToolParameterDataLookup,
} from '../../toolbox/tool.js';
import { getCollectionOpOutputType } from '../collection-ops/output-type.js';
import type { ImplicitCollection, JobSubmission } from '../job.js';
import { collectNameTags, getPassedNameTags, getSharedNameTags } from '../rules/name-tags.js';

export type ToolRunPlan =
  | {
      submissions: JobSubmission[];
      /** The implicit collections created by mapping over collections. They have no elements if there are no jobs. */
      implicit: ImplicitCollection[];
    }
  /** Validation messages by parameter path (`queries_0|input2`). Nothing may be submitted. */
  | { errors: Record<string, string> };

type Planner = Pick<Toolbox, 'expand' | 'outputPlan' | 'loadChoices'>;

/** Number of jobs planned before yielding to the event loop. */
const JOBS_PER_YIELD = 50;

export function planToolRun(
  toolbox: Planner,
  tool: Tool,
  inputs: JsonObject,
  context: ToolParameterDataLookup,
): ToolRunPlan {
  const steps = planning(toolbox, tool, inputs, context);
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}

/** Plans a tool run, yielding regularly so that mapping over a long list does not block other users. */
export async function planToolRunAsync(...given: Parameters<typeof planToolRun>): Promise<ToolRunPlan> {
  const [toolbox, tool, inputs, context] = given;
  await toolbox.loadChoices?.(tool, { inputs, context });
  const steps = planning(...given);
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
    await yieldToEventLoop();
  }
}

function* planning(
  toolbox: Planner,
  tool: Tool,
  inputs: JsonObject,
  context: ToolParameterDataLookup,
): Generator<undefined, ToolRunPlan> {
  if (tool.dataSource) {
    return {
      errors: {
        tool_id: `${tool.name} imports data that you select on an external website. Open the tool in a browser.`,
      },
    };
  }
  let part = toolbox.expand(tool, inputs, context, { firstJob: 0 });
  const { mapOver, pattern } = part;
  let { jobs } = part;
  while (Object.keys(part.errors).length === 0 && part.nextJob !== undefined) {
    yield;
    part = toolbox.expand(tool, inputs, context, { firstJob: part.nextJob });
    jobs = jobs.concat(part.jobs);
  }
  if (Object.keys(part.errors).length > 0) return { errors: part.errors };
  if (mapOver && pattern) {
    const one = submissionOf(toolbox, tool, pattern, context);
    const implicit = implicitOf(toolbox, tool, [pattern], [one], mapOver, context);
    return { submissions: [], implicit: implicit.map((collection) => ({ ...collection, identifiers: [] })) };
  }
  const outer = (mapOver?.over ?? []).map(({ id }) => getPassedTags(context.collection(id)));
  const submissions: JobSubmission[] = [];
  for (const job of jobs) {
    if (submissions.length % JOBS_PER_YIELD === JOBS_PER_YIELD - 1) yield;
    submissions.push(addInputTags(submissionOf(toolbox, tool, job, context), tool, job, context, outer));
  }
  const implicit = mapOver ? implicitOf(toolbox, tool, jobs, submissions, mapOver, context) : [];
  return { submissions, implicit };
}

/** Adds the tags that the user chose to every output of a planned run. */
export function addOutputTags(
  plan: Exclude<ToolRunPlan, { errors: unknown }>,
  tool: Tool,
  tags: string[],
): typeof plan {
  const submissions = plan.submissions.map((one) => {
    // A collection operation's datasets get their tags from the datasets that they copy, once it has run.
    const changes = tool.action === 'operation' ? one.outputs.map(({ name }) => [name, { addedTags: tags }]) : [];
    const outputChanges = changes.length > 0 && { outputChanges: Object.fromEntries(changes) };
    return { ...one, ...outputChanges, tags: [...(one.tags ?? []), ...tags] };
  });
  return { submissions, implicit: plan.implicit.map((one) => ({ ...one, tags })) };
}

/** Gives every output the name tags of all inputs, except that an element with a counterpart gets no other sample's. */
function addInputTags(
  submission: JobSubmission,
  tool: Tool,
  job: ExpandedJobParameters,
  context: ToolParameterDataLookup,
  outer: readonly (readonly string[] | undefined)[],
): JobSubmission {
  const collect = (samples?: ReadonlySet<string>) =>
    collectNameTags([...outer, ...tagsOf(tool, job, context, samples), job.collectionTags]);
  const all = collect();
  if (all.length === 0) return submission;
  const { outputs, collections = [] } = submission;
  const samples = new Set(outputs.flatMap(({ counterpart }) => counterpart ?? []));
  if (samples.size === 0) return { ...submission, tags: all };
  const getOwnTags = (id: string) => collectNameTags([context.dataset(id)?.record.tags]);
  const structured = new Set(outputs.flatMap(({ counterpart, element }) => (counterpart && element?.collection) ?? []));
  return {
    ...submission,
    tags: collectNameTags([collect(samples), getSharedNameTags([...samples].map(getOwnTags))]),
    outputs: outputs.map((one) => ({ ...one, tags: one.counterpart ? getOwnTags(one.counterpart) : all })),
    collections: collections.map((one) => (structured.has(one.name) ? one : { ...one, tags: all })),
  };
}

function getPassedTags(collection: ToolInputCollection | undefined): readonly string[] | undefined {
  if (!collection?.tags?.length) return undefined;
  const ownTags = collection.elements.map(({ dataset }) => dataset.record.tags);
  return getPassedNameTags(collection.tags, ownTags);
}

/**
 * Returns the input tags to propagate. Collection operations use only collection tags, as dataset copies keep their
 * own.
 */
function tagsOf(
  tool: Tool,
  { inputs }: ExpandedJobParameters,
  context: ToolParameterDataLookup,
  leftOut?: ReadonlySet<string>,
): (readonly string[] | undefined)[] {
  return Object.values(inputs)
    .flat()
    .flatMap(({ kind, id }) => {
      if (tool.action === 'operation') return kind === 'collection' ? [getPassedTags(context.collection(id))] : [];
      if (kind === 'dataset') return [context.dataset(id)?.record.tags];
      const collection = context.collection(id);
      const records = (collection?.elements ?? []).map(({ dataset }) => dataset.record);
      const kept = records.filter((record) => !leftOut?.has(record.id));
      return [
        kept.length < records.length ? getPassedTags(collection) : collection?.tags,
        ...kept.map(({ tags }) => tags),
      ];
    });
}

function submissionOf(
  toolbox: Planner,
  tool: Tool,
  job: ExpandedJobParameters,
  context: ToolParameterDataLookup,
): JobSubmission {
  const planned = toolbox.outputPlan(tool, job, context);
  // The elements of a collection operation's output are only known after it has run.
  const isOperation = tool.action === 'operation';
  const outputs = isOperation ? planned.outputs.filter(({ element }) => !element) : planned.outputs;
  const { collections } = planned;
  return {
    tool: tool.id,
    toolVersion: tool.version,
    history: context.historyId,
    state: job.state,
    inputs: job.inputs,
    outputs: outputs.map(({ name, label, extension, hidden, genomeBuild, element, counterpart }) => ({
      name,
      label,
      extension,
      hidden,
      ...(genomeBuild === undefined ? {} : { genomeBuild }),
      ...(element === undefined ? {} : { element }),
      ...(counterpart === undefined ? {} : { counterpart }),
    })),
    ...(collections.length === 0
      ? {}
      : {
          collections: collections.map(({ name, label, collectionType, hidden, discover }) => ({
            name,
            label,
            collectionType,
            ...(isOperation && getCollectionOpOutputType(tool, name, job, context)),
            hidden,
            discovered: isOperation || discover.length > 0,
          })),
        }),
  };
}

/** What `on_string` puts into a label. */
const ITEM_LIST = /\b(?:data|collection) \d+(?:,? (?:and )?(?:(?:data|collection) \d+|others))*/g;

/** Builds one implicit collection per output name. It includes only the jobs that have that output. */
function implicitOf(
  toolbox: Planner,
  tool: Tool,
  jobs: readonly ExpandedJobParameters[],
  submissions: readonly JobSubmission[],
  mapOver: MapOverStructure,
  context: ToolParameterDataLookup,
): ImplicitCollection[] {
  const found = new Map<string, ImplicitCollection>();
  // The label of a YAML tool can name nothing of a sample but its name, for which the collection's name is put in.
  const varying = asLoadedTool(tool).userCommand ? new Set<string>() : listVaryingLabels(submissions);
  for (const [index, { outputs, collections = [] }] of submissions.entries()) {
    const items = [
      ...outputs.filter(({ element }) => element === undefined).map((output) => ({ ...output, inner: '' })),
      ...collections.map((one) => ({ ...one, inner: `:${sampleSheetToListType(one.collectionType)}` })),
    ];
    const job = jobs[index];
    let labels: ReadonlyMap<string, string> | undefined;
    for (const { name, hidden, inner } of items) {
      const { collectionType, identifiers, emptyLists } = shapeOf(tool, name, mapOver);
      const type = collectionType + inner;
      let one = found.get(name);
      if (one === undefined) {
        labels ??= job ? labelsOver(toolbox, tool, job, mapOver.over, context) : new Map();
        const label = varying.has(name)
          ? `${tool.name} across ${formatMappedInputs(mapOver, context)}${varying.size > 1 ? `: ${name}` : ''}`
          : (labels.get(name) ?? name);
        one = { output: name, label, collectionType: type, hidden, identifiers: submissions.map(() => undefined) };
        if (emptyLists) one.emptyLists = emptyLists;
        found.set(name, one);
      }
      one.identifiers[index] = identifiers[index];
    }
  }
  const sheets = mapOver.over.flatMap(({ id }) => context.collection(id)?.sheet ?? []);
  return [...found.values()].map((one) => withRows(one, sheets));
}

/** Lists the outputs whose label describes each job's own sample, and so must not name the collection of all. */
function listVaryingLabels(submissions: readonly JobSubmission[]): Set<string> {
  const first = new Map<string, string>();
  const varying = new Set<string>();
  for (const { outputs, collections = [] } of submissions) {
    for (const { name, label } of [...outputs.filter(({ element }) => element === undefined), ...collections]) {
      const text = label.replace(ITEM_LIST, '');
      if (!first.has(name)) first.set(name, text);
      else if (first.get(name) !== text) varying.add(name);
    }
  }
  return varying;
}

function formatMappedInputs({ over }: MapOverStructure, context: ToolParameterDataLookup): string {
  return [...new Set(over.map(({ id }) => `collection ${context.collection(id)?.hid ?? ''}`))].join(' and ');
}

/** Converts an implicit collection to a sample sheet with the input's rows, if their identifiers match. */
function withRows(collection: ImplicitCollection, sheets: readonly SampleSheet[]): ImplicitCollection {
  const collectionType = listToSampleSheetType(collection.collectionType);
  const names = collection.identifiers.flatMap((path) => path?.[0] ?? []);
  const sheet = sheets.find(({ rows }) => names.every((name) => Object.hasOwn(rows, name)));
  return collectionType && sheet ? { ...collection, collectionType, sheet } : collection;
}

/**
 * Returns an output's element identifiers: those of its `default_identifier_source`, or else of the first collection.
 */
function shapeOf(tool: Tool, output: string, mapOver: MapOverStructure): Omit<MapOverStructure, 'over'> {
  const source = (tool.outputs ?? []).find(({ name }) => name === output)?.defaultIdentifierSource;
  if (source === undefined) return mapOver;
  const wanted = source.replaceAll('.', '|');
  const { over } = mapOver;
  const named = over.find(({ path }) => path === wanted) ?? over.find(({ path }) => path.split('|').at(-1) === wanted);
  return named?.shape ?? mapOver;
}

/** Returns each output's label as if the job had received the whole collections, such as "on collection 3". */
function labelsOver(
  toolbox: Planner,
  tool: Tool,
  job: ExpandedJobParameters,
  over: MapOverStructure['over'],
  context: ToolParameterDataLookup,
): ReadonlyMap<string, string> {
  const whole = Object.fromEntries(over.map(({ path, id }) => [path, [{ kind: 'collection' as const, id }]]));
  const { outputs, collections } = toolbox.outputPlan(tool, { ...job, inputs: { ...job.inputs, ...whole } }, context);
  // Reverse the list, so that the first output with a given name wins.
  return new Map([...outputs, ...collections].reverse().map(({ name, label }) => [name, label]));
}

/**
 * Builds the provenance graph of a history. A tool run is one graph node, however many jobs it had, and a collection
 * counts as an input wherever its elements do. As in Galaxy, runs have the type `tool_request`. Their id is that of the
 * client's tool request, or else of their first job.
 */
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { getProducingJobIds, iterateCollectionDatasets } from '../collections/traversal.js';
import type { ComputedCollectionState, ComputedHistoryItemState } from '../datasets/item-info.js';
import { isUploadJob } from '../datasets/job-state.js';

export interface HistoryGraphNodeRef {
  src: 'hda' | 'hdca' | 'tool_request';
  id: string;
}

export type HistoryGraphNode = { ref: HistoryGraphNodeRef } & ({ item: ComputedHistoryItemState } | { job: JobRecord });

export interface HistoryGraphEdge {
  source: HistoryGraphNodeRef;
  target: HistoryGraphNodeRef;
  type: 'dataset_input' | 'dataset_output' | 'collection_input' | 'collection_output';
}

export interface HistoryProvenanceGraphOptions {
  limit: number;
  includeDeleted: boolean;
  maySee(item: ComputedHistoryItemState): boolean;
  /** Item on which to centre the selection, instead of selecting the newest items. */
  around?: HistoryGraphNodeRef | undefined;
  /** Restricts the history graph to the items and tool runs that are connected to the given graph node. */
  seed?: (HistoryGraphNodeRef & { direction: 'backward' | 'forward' | 'both'; depth: number }) | undefined;
}

export interface HistoryProvenanceGraph {
  nodes: HistoryGraphNode[];
  edges: HistoryGraphEdge[];
  isCapped: boolean;
  /** Whether the history graph contains the graph node named by the `seed` option; undefined without that option. */
  isSeedThere: boolean | undefined;
}

/** Builds the provenance graph of a history. `items` must contain all items of the history. */
export async function buildHistoryGraph(
  view: AccountView,
  items: readonly ComputedHistoryItemState[],
  options: HistoryProvenanceGraphOptions,
): Promise<HistoryProvenanceGraph> {
  const slices = new EventLoopYielder('building a history graph');
  const shown = new Map<string, ComputedHistoryItemState>();
  await slices.each(items, (item) => {
    if ((options.includeDeleted || !item.deleted) && options.maySee(item)) shown.set(item.id, item);
  });
  const lists = [...shown.values()].filter((item): item is ComputedCollectionState => item.kind === 'collection');
  const listsOf = new Map<string, ComputedCollectionState[]>();
  for (const list of lists) {
    await slices.each(iterateCollectionDatasets(view, list.record), ({ id }) =>
      listsOf.set(id, [...(listsOf.get(id) ?? []), list]),
    );
  }
  const isTop = (item: ComputedHistoryItemState) => item.visible || item.kind === 'collection' || !listsOf.has(item.id);
  const { chosen, isCapped } = await selectGraphItems([...shown.values()].filter(isTop), options, slices);

  const requests = new Map<string, string>();
  await slices.each(view.list('toolRequest'), ({ id, jobs = [] }) => {
    for (const job of jobs) requests.set(job, id);
  });
  const nodes = new Map<string, HistoryGraphNode>();
  const edges = new Map<string, HistoryGraphEdge>();
  const add = (node: HistoryGraphNode) => nodes.set(keyOf(node.ref), node);
  const connect = (edge: HistoryGraphEdge) => edges.set(`${keyOf(edge.source)} ${keyOf(edge.target)}`, edge);
  for (const item of chosen) {
    add({ ref: refOf(item), item });
    const jobs = getProducingJobs(view, item);
    if (slices.isDue(1 + jobs.length)) await slices.pause();
    const [first] = jobs;
    if (first === undefined || isUploadJob(first)) continue;
    const run: HistoryGraphNodeRef = { src: 'tool_request', id: requests.get(first.id) ?? first.id };
    add({ ref: run, job: first });
    connect({
      source: run,
      target: refOf(item),
      type: item.kind === 'dataset' ? 'dataset_output' : 'collection_output',
    });
    for (const input of inputsOf(view, jobs, listsOf)) {
      const source = shown.get(input);
      if (source === undefined) continue;
      add({ ref: refOf(source), item: source });
      const type = source.kind === 'dataset' ? 'dataset_input' : 'collection_input';
      connect({ source: refOf(source), target: run, type });
    }
  }
  const whole = { nodes: [...nodes.values()], edges: [...edges.values()] };
  const { seed } = options;
  if (seed === undefined) return { ...whole, isCapped, isSeedThere: undefined };
  const reached = reachedFrom(seed, whole.edges);
  return {
    nodes: whole.nodes.filter(({ ref }) => reached.has(keyOf(ref))),
    edges: whole.edges.filter(({ source, target }) => reached.has(keyOf(source)) && reached.has(keyOf(target))),
    isCapped,
    isSeedThere: nodes.has(keyOf(seed)),
  };
}

/** Selects the newest items, or those whose hids are closest to that of the item `around`. */
async function selectGraphItems(
  items: readonly ComputedHistoryItemState[],
  { limit, around }: HistoryProvenanceGraphOptions,
  slices: EventLoopYielder,
) {
  const centre = around && items.find((item) => item.id === around.id && refOf(item).src === around.src);
  const distance = (item: ComputedHistoryItemState) => (centre ? Math.abs(item.hid - centre.hid) : -item.hid);
  const ordered = await slices.sorted(items, (a, b) => distance(a) - distance(b) || (a.id < b.id ? 1 : -1));
  return { chosen: ordered.slice(0, limit), isCapped: ordered.length > limit };
}

/** Returns the jobs of the tool run that produced the item, sorted by id. */
function getProducingJobs(view: AccountView, item: ComputedHistoryItemState): JobRecord[] {
  // A copy is not an output of the job that produced its original.
  if (item.kind === 'dataset')
    return item.job && (item.record.copiedFrom === undefined || item.job.outputs[item.record.output ?? ''] === item.id)
      ? [item.job]
      : [];
  return [...getProducingJobIds(view, item.record)].sort().flatMap((id) => view.get('job', id) ?? []);
}

/** Returns the ids of a run's input items. A collection replaces its elements if all were used or they are hidden. */
function inputsOf(
  view: AccountView,
  jobs: readonly JobRecord[],
  listsOf: ReadonlyMap<string, readonly ComputedCollectionState[]>,
): Set<string> {
  const read = new Set(jobs.flatMap(({ inputs }) => Object.values(inputs).flatMap((refs) => refs.map(({ id }) => id))));
  const whole = new Map<ComputedCollectionState, boolean>();
  const isWhole = (list: ComputedCollectionState) => {
    const known = whole.get(list) ?? [...iterateCollectionDatasets(view, list.record)].every(({ id }) => read.has(id));
    whole.set(list, known);
    return known;
  };
  return new Set(
    [...read].map((id) => {
      const lists = listsOf.get(id) ?? [];
      const list = lists.find(isWhole) ?? (view.get('dataset', id)?.visible === false ? lists[0] : undefined);
      return list?.id ?? id;
    }),
  );
}

function reachedFrom(
  seed: NonNullable<HistoryProvenanceGraphOptions['seed']>,
  edges: readonly HistoryGraphEdge[],
): Set<string> {
  const next = new Map<string, string[]>();
  const join = (from: HistoryGraphNodeRef, to: HistoryGraphNodeRef) =>
    next.set(keyOf(from), [...(next.get(keyOf(from)) ?? []), keyOf(to)]);
  for (const { source, target } of edges) {
    if (seed.direction !== 'backward') join(source, target);
    if (seed.direction !== 'forward') join(target, source);
  }
  const reached = new Set([keyOf(seed)]);
  let frontier = [keyOf(seed)];
  for (let depth = 0; depth < seed.depth && frontier.length > 0; depth += 1) {
    frontier = frontier.flatMap((one) => next.get(one) ?? []).filter((one) => !reached.has(one));
    for (const one of frontier) reached.add(one);
  }
  return reached;
}

function refOf(item: ComputedHistoryItemState): HistoryGraphNodeRef {
  return { src: item.kind === 'dataset' ? 'hda' : 'hdca', id: item.id };
}

function keyOf({ src, id }: HistoryGraphNodeRef): string {
  return `${src} ${id}`;
}

/**
 * How the items of a history came of each other. A run of a tool is one node, however many jobs it took, and what a
 * list's elements went into, the list went into. Runs are called `tool_request`, as in Galaxy, and by the id of the
 * request where a client made one; other runs by their first job.
 */
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { Slices } from '../../../protocol/runtime/slices.js';
import { datasetsIn, jobsMaking } from '../collections/places.js';
import type { CollectionFacts, ItemFacts } from '../datasets/facts.js';
import { isUpload } from '../datasets/job-state.js';

export interface NodeRef {
  src: 'hda' | 'hdca' | 'tool_request';
  id: string;
}

export type GraphNode = { ref: NodeRef } & ({ item: ItemFacts } | { job: JobRecord });

export interface GraphEdge {
  source: NodeRef;
  target: NodeRef;
  type: 'dataset_input' | 'dataset_output' | 'collection_input' | 'collection_output';
}

export interface GraphWish {
  limit: number;
  includeDeleted: boolean;
  maySee(item: ItemFacts): boolean;
  /** Its neighbours are shown, instead of the newest items. */
  around?: NodeRef | undefined;
  /** Only what is connected with it. */
  seed?: (NodeRef & { direction: 'backward' | 'forward' | 'both'; depth: number }) | undefined;
}

export interface HistoryGraph {
  nodes: GraphNode[];
  edges: GraphEdge[];
  isCapped: boolean;
  /** Undefined: no seed was given. */
  isSeedThere: boolean | undefined;
}

/** `items`: everything in the history. */
export async function historyGraph(
  view: AccountView,
  items: readonly ItemFacts[],
  wish: GraphWish,
): Promise<HistoryGraph> {
  const slices = new Slices('drawing the graph of a history');
  const shown = new Map<string, ItemFacts>();
  await slices.each(items, (item) => {
    if ((wish.includeDeleted || !item.deleted) && wish.maySee(item)) shown.set(item.id, item);
  });
  const lists = [...shown.values()].filter((item): item is CollectionFacts => item.kind === 'collection');
  const listsOf = new Map<string, CollectionFacts[]>();
  for (const list of lists) {
    await slices.each(datasetsIn(view, list.record), ({ id }) => listsOf.set(id, [...(listsOf.get(id) ?? []), list]));
  }
  const isTop = (item: ItemFacts) => item.visible || item.kind === 'collection' || !listsOf.has(item.id);
  const { chosen, isCapped } = await choose([...shown.values()].filter(isTop), wish, slices);

  const requests = new Map<string, string>();
  await slices.each(view.list('toolRequest'), ({ id, jobs = [] }) => {
    for (const job of jobs) requests.set(job, id);
  });
  const nodes = new Map<string, GraphNode>();
  const edges = new Map<string, GraphEdge>();
  const add = (node: GraphNode) => nodes.set(keyOf(node.ref), node);
  const connect = (edge: GraphEdge) => edges.set(`${keyOf(edge.source)} ${keyOf(edge.target)}`, edge);
  for (const item of chosen) {
    add({ ref: refOf(item), item });
    const jobs = makersOf(view, item);
    if (slices.isDue(1 + jobs.length)) await slices.pause();
    const [first] = jobs;
    if (first === undefined || isUpload(first)) continue;
    const run: NodeRef = { src: 'tool_request', id: requests.get(first.id) ?? first.id };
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
  const { seed } = wish;
  if (seed === undefined) return { ...whole, isCapped, isSeedThere: undefined };
  const reached = reachedFrom(seed, whole.edges);
  return {
    nodes: whole.nodes.filter(({ ref }) => reached.has(keyOf(ref))),
    edges: whole.edges.filter(({ source, target }) => reached.has(keyOf(source)) && reached.has(keyOf(target))),
    isCapped,
    isSeedThere: nodes.has(keyOf(seed)),
  };
}

/** The newest, or those whose numbers are nearest to one. */
async function choose(items: readonly ItemFacts[], { limit, around }: GraphWish, slices: Slices) {
  const centre = around && items.find((item) => item.id === around.id && refOf(item).src === around.src);
  const distance = (item: ItemFacts) => (centre ? Math.abs(item.hid - centre.hid) : -item.hid);
  const ordered = await slices.sorted(items, (a, b) => distance(a) - distance(b) || (a.id < b.id ? 1 : -1));
  return { chosen: ordered.slice(0, limit), isCapped: ordered.length > limit };
}

/** The jobs of the run that made it, in the order of their ids. */
function makersOf(view: AccountView, item: ItemFacts): JobRecord[] {
  // A copy is not what the job of its original made.
  if (item.kind === 'dataset')
    return item.job && (item.record.copiedFrom === undefined || item.job.outputs[item.record.output ?? ''] === item.id)
      ? [item.job]
      : [];
  return [...jobsMaking(view, item.record)].sort().flatMap((id) => view.get('job', id) ?? []);
}

/** Items that a run read: a list in the place of its elements, when all of them were read, or they are hidden. */
function inputsOf(
  view: AccountView,
  jobs: readonly JobRecord[],
  listsOf: ReadonlyMap<string, readonly CollectionFacts[]>,
): Set<string> {
  const read = new Set(jobs.flatMap(({ inputs }) => Object.values(inputs).flatMap((refs) => refs.map(({ id }) => id))));
  const whole = new Map<CollectionFacts, boolean>();
  const isWhole = (list: CollectionFacts) => {
    const known = whole.get(list) ?? [...datasetsIn(view, list.record)].every(({ id }) => read.has(id));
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

function reachedFrom(seed: NonNullable<GraphWish['seed']>, edges: readonly GraphEdge[]): Set<string> {
  const next = new Map<string, string[]>();
  const join = (from: NodeRef, to: NodeRef) => next.set(keyOf(from), [...(next.get(keyOf(from)) ?? []), keyOf(to)]);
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

function refOf(item: ItemFacts): NodeRef {
  return { src: item.kind === 'dataset' ? 'hda' : 'hdca', id: item.id };
}

function keyOf({ src, id }: NodeRef): string {
  return `${src} ${id}`;
}

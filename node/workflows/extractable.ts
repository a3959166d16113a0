/** Finds the candidates for workflow extraction in a history: jobs with their outputs, and input data. */
import type { AccountView, JobRecord } from '../../protocol/account/records.js';
import { Slices } from '../../protocol/runtime/slices.js';
import { datasetsIn, jobsMaking } from '../data/collections/places.js';
import type { ItemFacts } from '../data/datasets/facts.js';
import { isUpload } from '../data/datasets/job-state.js';

export interface Origin {
  is: 'tool' | 'input_dataset' | 'input_collection';
  /** The job of a tool step; the first job, if the tool was mapped over a collection. */
  job?: JobRecord;
  /** Set if the tool was mapped over a collection: one of the output collections, and the number of jobs. */
  mapped?: { collection: string; jobs: number };
  items: ItemFacts[];
}

/** Groups a history's items into candidate workflow steps and inputs, in history order. */
export async function originsIn(view: AccountView, items: readonly ItemFacts[]): Promise<Origin[]> {
  const slices = new Slices('finding the steps of a history');
  const found = new Map<string, Origin>();
  const put = (key: string, origin: Omit<Origin, 'items'>, item: ItemFacts) => {
    const known = found.get(key);
    if (known) known.items.push(item);
    else found.set(key, { ...origin, items: [item] });
  };
  const elements = new Set<string>();
  for (const item of items) {
    if (item.kind === 'collection') await slices.each(datasetsIn(view, item.record), ({ id }) => elements.add(id));
  }
  for (const item of await slices.sorted(items, (a, b) => a.hid - b.hid)) {
    if (slices.isDue()) await slices.pause();
    if (item.kind === 'dataset') {
      // A hidden element is represented by its collection.
      if (!item.visible && elements.has(item.id)) continue;
      const { job } = item;
      if (job === undefined || isUpload(job)) put(item.id, { is: 'input_dataset' }, item);
      else put(job.id, { is: 'tool', job }, item);
      continue;
    }
    const jobs = jobsMaking(view, item.record);
    const [first = ''] = jobs;
    const job = view.get('job', first);
    if (job === undefined || isUpload(job)) put(item.id, { is: 'input_collection' }, item);
    else if (item.record.implicit) {
      put(job.id, { is: 'tool', job, mapped: { collection: item.id, jobs: jobs.size } }, item);
    } else put(job.id, { is: 'tool', job }, item);
  }
  return [...found.values()];
}

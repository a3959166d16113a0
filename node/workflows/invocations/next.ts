/** What can be done with a step now. Pure: the log's view in, a word with its reason out. */

import type { JsonObject } from '../../../protocol/account/entry.js';
import type { InvocationInput } from '../../../protocol/account/records.js';
import { contentOf } from '../../../protocol/account/records.js';
import { datasetsIn, jobsMaking, populationOf } from '../../data/collections/places.js';
import { connectionsOf, type Invocation, innerOf, jobsOf, type Message, outputOf } from './progress.js';

/** By the path of the parameter. */
export type Connected = Map<string, InvocationInput[]>;

export type Next =
  | { is: 'done' }
  /** For the ends of these jobs; without any, for other steps. */
  | { is: 'waiting'; jobs: string[] }
  /** For a person. */
  | { is: 'review' }
  | { is: 'ready'; connected: Connected }
  | { is: 'failed'; message: Message }
  | { is: 'cancelled'; message: Message };

/** `takesValue`: the parameter takes no dataset, so what a dataset holds is read for it. */
export function nextOf(invocation: Invocation, step: number, takesValue: (path: string) => boolean): Next {
  const { record, definition } = invocation;
  const found = definition.steps[step];
  switch (found?.type) {
    case 'tool':
      if (jobsOf(invocation, step) !== undefined) return { is: 'done' };
      break;
    case 'subworkflow': {
      const ended = innerOf(invocation, step)?.record.ended;
      if (ended?.state === 'scheduled') return { is: 'done' };
      if (ended) return { is: ended.state, message: within(step, ended.messages?.[0]) };
      if (innerOf(invocation, step) !== undefined) return { is: 'waiting', jobs: [] };
      break;
    }
    case 'pause': {
      const review = record.reviews[step];
      if (review === true) return { is: 'done' };
      if (review === false) {
        return { is: 'cancelled', message: { reason: 'cancelled_on_review', workflow_step_id: step } };
      }
      break;
    }
    default:
      return { is: 'done' };
  }
  const connected: Connected = new Map();
  const jobs: string[] = [];
  let isOpen = false;
  for (const [path, sources] of connectionsOf(definition, step)) {
    const values: InvocationInput[] = [];
    for (const { step: source, output } of sources) {
      const given = outputOf(invocation, source, output);
      if (given.is === 'missing') {
        const message = { reason: 'output_not_found', output_name: output, workflow_step_id: step };
        return { is: 'failed', message: { ...message, dependent_workflow_step_id: source } };
      }
      if (given.is === 'open') {
        isOpen = true;
        continue;
      }
      values.push(given.value);
      const known = inputOf(invocation, given.value, { step, source, isRead: takesValue(path) });
      if (known.is === 'failed') return known;
      jobs.push(...known.jobs);
    }
    connected.set(path, values);
  }
  if (isOpen || jobs.length > 0) return { is: 'waiting', jobs };
  return found.type === 'pause' ? { is: 'review' } : { is: 'ready', connected };
}

/** What ended a workflow within this one; its steps are named from the outermost to its own. */
function within(step: number, message: JsonObject = { reason: 'user_request' }): Message {
  const path = Array.isArray(message.workflow_step_index_path) ? message.workflow_step_index_path : [];
  return { ...message, reason: String(message.reason), workflow_step_index_path: [step, ...path] };
}

/** Whether enough is known of an input to decide on jobs: what is in a collection, and what a value is. */
function inputOf(
  { view }: Invocation,
  value: InvocationInput,
  { step, source, isRead }: { step: number; source: number; isRead: boolean },
): { is: 'failed'; message: Message } | { is: 'known'; jobs: string[] } {
  const places = { workflow_step_id: step, dependent_workflow_step_id: source };
  if (value.kind === 'collection') {
    const record = view.get('collection', value.id);
    const population = record && populationOf(view, record);
    if (record === undefined || population === undefined) return { is: 'known', jobs: [] };
    if (population.is === 'ok') {
      const open = isRead ? [...datasetsIn(view, record)].filter((one) => contentOf(view, one) === undefined) : [];
      return { is: 'known', jobs: open.flatMap(({ job }) => job ?? []) };
    }
    if (population.is === 'new') return { is: 'known', jobs: [...jobsMaking(view, record)] };
    return { is: 'failed', message: { reason: 'collection_failed', hdca_id: value.id, ...places } };
  }
  if (value.kind === 'value' || !isRead) return { is: 'known', jobs: [] };
  const record = view.get('dataset', value.id);
  const content = record && contentOf(view, record);
  if (record?.job !== undefined && content === undefined) return { is: 'known', jobs: [record.job] };
  if (content?.state === 'ok' || content?.state === 'empty') return { is: 'known', jobs: [] };
  return { is: 'failed', message: { reason: 'dataset_failed', hda_id: value.id, ...places } };
}

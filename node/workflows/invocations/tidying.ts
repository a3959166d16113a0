/** What an invocation leaves behind that only its own steps needed, and that its author wants deleted at the end. Pure. */

import type { Draft } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { collectionsIn, datasetsIn } from '../../data/collections/places.js';
import { allSteps, type WorkflowDefinition } from '../definition.js';
import { type Invocation, jobsWithin, outputsOf, withInner } from './progress.js';

/** Some step has the action. Without a marked output nobody can say what is wanted, and nothing is deleted. */
export function wantsTidying({ steps }: WorkflowDefinition): boolean {
  const all = allSteps({ steps });
  const isAsked = all.some(({ actions }) => actions.some(({ type }) => type === 'DeleteIntermediatesAction'));
  return isAsked && all.some(({ outputs }) => outputs.length > 0);
}

/**
 * `job`: one of those that may need them and go on, the last, so that not each of many is a reason to look again. When one
 * has failed, everything stays for who looks into it.
 */
export function tidyingOf(invocation: Invocation): { job: string } | { drafts: Draft[] } {
  const { view } = invocation;
  const made = new Set(withInner(invocation).flatMap(intermediates));
  const own = new Set(jobsWithin(invocation));
  let open: string | undefined;
  for (const { id, cancelled, inputs } of view.openJobs()) {
    if (cancelled) continue;
    if (own.has(id) || Object.values(inputs).some((given) => given.some((one) => made.has(one.id)))) open = id;
  }
  if (open !== undefined) return { job: open };
  const isWell = [...own].every((id) => ['ok', 'skipped'].includes(view.get('job', id)?.outcome?.state ?? ''));
  return { drafts: isWell ? [...made].flatMap((id) => deletionOf(view, id)) : [] };
}

/** Made by a step for others of the same workflow, and no output of it. */
function intermediates(invocation: Invocation): string[] {
  const { steps } = invocation.definition;
  const taken = new Set(
    steps.flatMap(({ connections }) => connections.map(({ from }) => `${from.step}/${from.output}`)),
  );
  return steps.flatMap(({ type, outputs }, index) => {
    if (type !== 'tool') return [];
    const marked = new Set(outputs.map(({ output }) => output));
    return [...(outputsOf(invocation, index) ?? [])].flatMap(([name, value]) =>
      value.kind === 'value' || marked.has(name) || !taken.has(`${index}/${name}`) ? [] : [value.id],
    );
  });
}

function deletionOf(view: AccountView, id: string): Draft[] {
  const collection = view.get('collection', id);
  const collections = collection ? [...collectionsIn(view, collection)] : [];
  const datasets = collection ? [...datasetsIn(view, collection)] : [view.get('dataset', id)];
  const deleted = (type: string) => (record: { id: string; deleted?: boolean } | undefined) =>
    record === undefined || record.deleted ? [] : [{ type, payload: { id: record.id, deleted: true } }];
  return [...collections.flatMap(deleted('collection.updated')), ...datasets.flatMap(deleted('dataset.updated'))];
}

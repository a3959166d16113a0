/** Describes in an RO-Crate how a run came to differ from its request: changes of its samples, and repairs. No I/O. */
import type { AccountView, InvocationRecord, JobRecord } from '../../../protocol/account/records.js';
import type { RoCrateBuilder, RoCrateEntityRef } from '../../data/model-store/ro-crate.js';
import { listEarlierAttempts } from '../../data/provenance/attempts.js';
import { getDescribedJob } from '../../data/sharing/reader-view.js';
import { describeSampleChange, listSampleChanges } from '../revisions/sample-changes.js';

const CHANGE_NAMES = {
  add: 'Samples added',
  replace: 'Files of samples replaced',
  leave_out: 'Samples left out',
  take_back: 'Samples taken back',
};

export function addSampleChangesToRoCrate(
  crate: RoCrateBuilder,
  record: InvocationRecord,
  run: RoCrateEntityRef,
): void {
  const changes = listSampleChanges(record);
  if (changes.length > 0) crate.set(run['@id'], 'description', changes.map(describeSampleChange).join('\n'));
  for (const [index, change] of changes.entries()) {
    const action = crate.add(`#sample-change-${index + 1}`, 'UpdateAction', {
      name: CHANGE_NAMES[change.action],
      description: describeSampleChange(change),
      object: run,
      endTime: new Date(change.at).toISOString(),
      actionStatus: 'http://schema.org/CompletedActionStatus',
    });
    crate.say('mentions', action);
  }
}

/** An earlier attempt is no `CreateAction` and belongs to no step, because it has made none of the run's results. */
export function addEarlierAttemptsToRoCrate(
  crate: RoCrateBuilder,
  view: AccountView,
  { first, job }: { first: JobRecord; job: JobRecord },
  action: RoCrateEntityRef,
): void {
  const attempts = listEarlierAttempts(view, job, first).map(({ id, tool, toolVersion, createdAt, outcome }) =>
    crate.add(`#attempt-${id}`, 'Action', {
      name: `Earlier attempt to run ${tool} ${toolVersion}`,
      description: `It failed, and ${action['@id']} took its place.`,
      startTime: new Date(outcome?.startedAt ?? createdAt).toISOString(),
      endTime: outcome && new Date(outcome.endedAt).toISOString(),
      actionStatus: 'http://schema.org/FailedActionStatus',
      error: getDescribedJob(view, id)?.outcome?.message || undefined,
    }),
  );
  if (attempts.length === 0) return;
  crate.say('mentions', ...attempts);
  const named = attempts.map((attempt) => attempt['@id']).join(', ');
  crate.set(action['@id'], 'disambiguatingDescription', `Earlier attempts: ${named}`);
}

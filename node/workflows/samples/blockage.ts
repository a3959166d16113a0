/** Decides whether a run needs its owner, and words the notification. Pure. */
import { hash } from 'node:crypto';
import { countInvocationChanges } from '../../../protocol/account/kinds/invocation.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { withoutControlCharacters } from '../../../protocol/runtime/text/text.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { describeRunStep, listFailedJobs, type SampleTable, type TableStep } from './table.js';

export interface Blockage {
  /** The same on every node, for as long as the same failures hold the run up. */
  id: string;
  subject: string;
  /** Plain text. */
  text: string;
  /** The page on which the owner can act. */
  link: { label: string; path: string };
}

const NAMES_MAX = 20;
const NAME_CHARS_MAX = 100;

export function findBlockage(table: SampleTable): Blockage | undefined {
  const { state, rows, steps, run } = table;
  const { view, record, definition } = run;
  const failedSamples = rows.filter((row) => row.state === 'failed').map(({ name }) => name);
  // An owner who has asked for it is notified of the end of a fully scheduled run anyway.
  const isAnnounced = record.told && record.ended?.state === 'scheduled';
  if (state !== 'blocked' && !(state === 'failed' && failedSamples.length > 0 && !isAnnounced)) return undefined;
  const failed = listFailedJobs(table);
  const reviews = steps.filter(({ awaitsReview }) => awaitsReview);
  const failedShared = new Set(failed.filter(({ samples }) => samples.length === 0).map(({ step }) => step));
  const sentences = [
    failedSamples.length > 0 && `${pluralise(failedSamples.length, 'sample')} failed: ${formatNames(failedSamples)}.`,
    failedShared.size > 0 && `A job failed in ${formatSteps(steps.filter(({ key }) => failedShared.has(key)))}.`,
    reviews.length > 0 && `Your review is needed at ${formatSteps(reviews)}.`,
  ].filter((sentence) => sentence !== false);
  if (sentences.length === 0) {
    const paused = rows.filter((row) => row.state === 'paused').map(({ name }) => name);
    const subject = paused.length > 0 ? `Jobs of ${formatNames(paused)}` : 'Jobs';
    sentences.push(`${subject} are paused, because an input has failed or was deleted.`);
  }
  if (failedSamples.length > 0)
    sentences.push("You can replace a sample's files, run its job again, or continue without it.");
  const causes = [countInvocationChanges(record), ...failed.map(({ id }) => id), ...reviews.map(({ key }) => key)];
  const name = shorten(view.get('workflow', record.workflow)?.name ?? definition.name);
  const path = `/workflows/invocations/${record.id}`;
  const hasSamplePage = rows.length > 0 && (failed.length > 0 || reviews.length === 0);
  return {
    id: deriveEntityId(record.id, 'blockage', hash('sha256', causes.join())),
    subject: `The workflow "${name}" ${state === 'blocked' ? 'is blocked' : 'has stopped'}`,
    text: sentences.join(' '),
    link: hasSamplePage ? { label: 'Open the samples', path: `${path}/samples` } : { label: 'Open the run', path },
  };
}

function formatSteps(steps: readonly TableStep[]): string {
  const described = steps.map((step) => describeRunStep(step, () => undefined));
  return formatNames(described.map(({ number, label }) => `step ${number} (${label})`));
}

function formatNames(names: readonly string[]): string {
  const more = names.length > NAMES_MAX ? ` and ${names.length - NAMES_MAX} more` : '';
  return names.slice(0, NAMES_MAX).map(shorten).join(', ') + more;
}

function shorten(name: string): string {
  return withoutControlCharacters(name).slice(0, NAME_CHARS_MAX).toWellFormed();
}

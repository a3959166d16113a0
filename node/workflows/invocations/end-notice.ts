/** The notification sent when an invocation finishes, if its owner requested one. No I/O. */
import { draftOf } from '../../../protocol/account/entries.js';
import type { Draft } from '../../../protocol/account/entry.js';
import { derivedId } from '../../../protocol/wire/ids.js';
import { LIFE_MS, preferencesOf } from '../../accounts/notifications/notifications.js';
import { type Invocation, jobsWithin } from './progress.js';

/**
 * Builds the completion notification, unless the user disabled messages. Its id is derived from the invocation, so two
 * home nodes cannot notify twice.
 */
export function endNotice(invocation: Invocation, now: number): Draft[] {
  const { view, record, definition } = invocation;
  if (preferencesOf(view).message?.enabled === false) return [];
  const states = jobsWithin(invocation).map((id) => view.get('job', id)?.outcome?.state ?? 'deleted');
  const failed = states.filter((state) => state !== 'ok' && state !== 'skipped').length;
  const name = view.get('workflow', record.workflow)?.name ?? definition.name;
  const history = view.get('history', record.history)?.name ?? '';
  const outcome =
    failed === 0
      ? 'All jobs finished successfully'
      : `${failed} of ${states.length} ${states.length === 1 ? 'job' : 'jobs'} did not finish successfully`;
  const message = `${outcome}. The results are in the history "${history}".`;
  return [
    draftOf('notification.received', {
      id: derivedId(record.id, 'end-notice'),
      ...{ source: 'galaxy_workflow_execution', variant: failed === 0 ? 'info' : 'warning', category: 'message' },
      content: { category: 'message', subject: `The workflow "${name}" has finished`, message },
      ...{ createdAt: now, publishedAt: now, expiresAt: now + LIFE_MS },
    }),
  ];
}

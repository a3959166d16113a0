/** The notification sent when an invocation finishes, if its owner requested one. No I/O. */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { countInvocationChanges } from '../../../protocol/account/kinds/invocation.js';
import { withoutControlCharacters } from '../../../protocol/runtime/text/text.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { getNotificationPreferences } from '../../accounts/notifications/notifications.js';
import { NOTIFICATION_LIFETIME_MS } from '../../data/notice.js';
import { getAllInvocationJobs, type ResolvedWorkflowInvocation } from './progress.js';

/**
 * Builds the completion notification, unless the user disabled messages. Its id is derived from the invocation and
 * the number of its changes, so two home nodes cannot notify twice.
 */
export function buildCompletionNotification(invocation: ResolvedWorkflowInvocation, now: number): DraftLogEntry[] {
  const { view, record, definition } = invocation;
  if (getNotificationPreferences(view).message?.enabled === false) return [];
  const states = getAllInvocationJobs(invocation).map((id) => view.get('job', id)?.outcome?.state ?? 'deleted');
  const failed = states.filter((state) => state !== 'ok' && state !== 'skipped').length;
  const name = withoutControlCharacters(view.get('workflow', record.workflow)?.name ?? definition.name);
  const history = withoutControlCharacters(view.get('history', record.history)?.name ?? '');
  const outcome =
    failed === 0
      ? 'All jobs finished successfully'
      : `${failed} of ${states.length} ${states.length === 1 ? 'job' : 'jobs'} did not finish successfully`;
  const changes = countInvocationChanges(record);
  const message = `${outcome}. The results are in the history "${history}".`;
  return [
    createDraftEntry('notification.received', {
      id: deriveEntityId(record.id, changes > 0 ? `end-notice/${changes}` : 'end-notice'),
      source: 'galaxy_workflow_execution',
      variant: failed === 0 ? 'info' : 'warning',
      category: 'message',
      content: { category: 'message', subject: `The workflow "${name}" has finished`, message },
      createdAt: now,
      publishedAt: now,
      expiresAt: now + NOTIFICATION_LIFETIME_MS,
    }),
  ];
}

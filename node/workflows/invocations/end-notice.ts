/** What the owner of an invocation is told at its end, when she has asked for it. Pure. */
import { draftOf } from '../../../protocol/account/entries.js';
import type { Draft } from '../../../protocol/account/entry.js';
import { derivedId } from '../../../protocol/wire/ids.js';
import { LIFE_MS, preferencesOf } from '../../accounts/notifications/notifications.js';
import { type Invocation, jobsWithin } from './progress.js';

/** Nothing for who has switched messages off. The id follows from the invocation: two homes tell her once. */
export function endNotice(invocation: Invocation, now: number): Draft[] {
  const { view, record, definition } = invocation;
  if (preferencesOf(view).message?.enabled === false) return [];
  const ends = jobsWithin(invocation).map((id) => view.get('job', id)?.outcome?.state ?? 'deleted');
  const failed = ends.filter((state) => state !== 'ok' && state !== 'skipped').length;
  const name = view.get('workflow', record.workflow)?.name ?? definition.name;
  const history = view.get('history', record.history)?.name ?? '';
  const outcome = failed === 0 ? 'All jobs have ended well' : `${failed} of ${ends.length} jobs did not end well`;
  const message = `${outcome}. The results are in the history "${history}".`;
  return [
    draftOf('notification.received', {
      id: derivedId(record.id, 'end-notice'),
      ...{ source: 'galaxy_workflow_execution', variant: failed === 0 ? 'info' : 'warning', category: 'message' },
      content: { category: 'message', subject: `The workflow "${name}" has ended`, message },
      ...{ createdAt: now, publishedAt: now, expiresAt: now + LIFE_MS },
    }),
  ];
}

/** Formats the output of `galaxy-coordinator invitations`, one row per invitation. */
import type { NodeInvitationSummary } from '../../coordinator/directory/invitations.js';
import { formatColumns } from '../cli/columns.js';

export function formatInvitationTable(invitations: readonly NodeInvitationSummary[], now: number): string[] {
  if (invitations.length === 0)
    return ['There are no invitations. Those that were used or expired over a month ago are not listed.'];
  const rows = invitations.map((one) => [one.id, one.name, formatTime(one.createdAt), formatState(one, now)]);
  return formatColumns([['id', 'for', 'created', 'state'], ...rows]);
}

function formatState({ usedBy, expiresAt }: NodeInvitationSummary, now: number): string {
  if (usedBy !== undefined) return `used by ${usedBy}`;
  if (expiresAt <= now) return `expired ${formatTime(expiresAt)}`;
  return `valid until ${formatTime(expiresAt)}`;
}

function formatTime(ms: number): string {
  return new Date(ms).toISOString().slice(0, 16).replace('T', ' ');
}

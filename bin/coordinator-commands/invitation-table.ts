/** `galaxy-coordinator invitations`: a line for each. */
import type { OpenInvitation } from '../../coordinator/directory/invitations.js';
import { columns } from '../cli/columns.js';

export function invitationTable(invitations: readonly OpenInvitation[], now: number): string[] {
  if (invitations.length === 0) return ['No invitation was made, or all were used or expired over a month ago.'];
  const rows = invitations.map((one) => [one.id, one.name, day(one.createdAt), stateOf(one, now)]);
  return columns([['id', 'for', 'made', 'state'], ...rows]);
}

function stateOf({ usedBy, expiresAt }: OpenInvitation, now: number): string {
  if (usedBy !== undefined) return `used by ${usedBy}`;
  if (expiresAt <= now) return `expired ${day(expiresAt)}`;
  return `open until ${day(expiresAt)}`;
}

function day(ms: number): string {
  return new Date(ms).toISOString().slice(0, 16).replace('T', ' ');
}

/** A drain's status and progress, as shown by the `drain` and `status` commands and on the operator's page. */

import { formatBytes, formatDuration, pluralise } from '../../../protocol/runtime/text/amounts.js';
import type { UnderReplicatedDataSummary } from './handover.js';
import type { RemainingDrainWork } from './step.js';

export interface DrainStatus {
  state: 'serving' | 'draining' | 'drained';
  step: string | null;
  say: string | null;
  steps: { name: string; say: string; done: boolean }[];
  /** When the drain started, in ms since the Unix epoch. */
  startedAt: number | null;
  deadlineAt: number | null;
  overdue: boolean;
  left: { objects: number; bytes: number } | null;
  bytesDone: number | null;
  bytesTotal: number | null;
  bytesPerSecond: number | null;
  estimateMs: number | null;
  /** The reason why the drain is currently blocked, if it is. */
  waiting: string | null;
  /** The users and items behind `waiting`, for the administrator only. `text` omits them. */
  details: string[];
  unsafe: UnderReplicatedDataSummary | null;
  receipt: string | null;
  text: string[];
}

/**
 * One progress update of the `drain` command. `step` includes the reason for any wait, so that each reason is printed
 * once.
 */
export interface DrainProgress extends Record<string, unknown> {
  step: string;
  say: string;
  /** The label of the progress bar. */
  bar?: string;
  objectsLeft?: number;
  bytesLeft?: number;
  bytesDone?: number;
  bytesTotal?: number;
  bytesPerSecond?: number;
}

/** Maximum number of under-replicated items that the readable output lists. */
const LISTED_MAX = 20;

export function describeRemainingDrainWork(
  left: RemainingDrainWork | undefined,
  bytesPerSecond: number | undefined,
): string | undefined {
  if (left === undefined || left.objects === 0) return undefined;
  const parts = [left.say ?? `${pluralise(left.objects, 'object')} left`];
  if (left.bytes) parts.push(formatBytes(left.bytes));
  if (left.bytes && bytesPerSecond) {
    parts.push(
      `${formatBytes(bytesPerSecond)}/s`,
      `about ${formatDuration((left.bytes * 1000) / bytesPerSecond)} left`,
    );
  }
  return parts.join(', ');
}

export function formatDrainStatus(status: Omit<DrainStatus, 'text'>, left: RemainingDrainWork | undefined): string[] {
  if (status.state === 'serving') return [];
  if (status.state === 'drained') {
    return ['Drained: the receipt has been issued. The node only redirects requests and will exit soon.'];
  }
  const lines = [`Draining: ${status.say ?? 'starting the drain'}.`];
  const more = describeRemainingDrainWork(left, status.bytesPerSecond ?? undefined);
  if (more !== undefined) lines.push(`  ${more}.`);
  if (status.waiting !== null) lines.push(`  Waiting: ${status.waiting}`);
  if (status.unsafe !== null) lines.push(...formatUnderReplicatedData(status.unsafe));
  if (status.overdue) lines.push('  The deadline has passed; the drain continues.');
  return lines;
}

export function formatUnderReplicatedData({ objects, bytes, first }: UnderReplicatedDataSummary): string[] {
  const lines = [`Not safe elsewhere yet: ${pluralise(objects, 'object')}, ${formatBytes(bytes)}.`];
  for (const { kind, id, reason } of first.slice(0, LISTED_MAX)) lines.push(`  ${kind} ${id}: ${reason}`);
  if (objects > Math.min(first.length, LISTED_MAX)) {
    lines.push(`  … and ${objects - Math.min(first.length, LISTED_MAX)} more`);
  }
  return lines;
}

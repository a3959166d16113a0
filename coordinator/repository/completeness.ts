/** Decides what a member's reports say about the repository's completeness, and words the result. */
import type { DeliveryReport } from '../../protocol/calls/register.js';
import { formatBytes, pluralise } from '../../protocol/runtime/text/amounts.js';

export interface RepositoryCompleteness {
  /** Whether the repository has every member's changes, and every file that they reference. */
  isComplete: boolean;
  /** Null while the amount is unknown: files are being counted, or a member has not reported. */
  missing: { files: number; bytes: number } | null;
  /** The missing files that the repository knows of. */
  known: { files: number; bytes: number };
  /** Number of those that no reachable member had at the last search. */
  unavailableFiles: number;
  /** The names of the members whose changes may reference further files. */
  unreported: string[];
  /** Whether the missing files do not all fit beside the space that is kept for new data. */
  lacksSpace: boolean;
}

export interface MemberDeliveryInputs {
  /** Its last report about the repository's current store. */
  delivery: DeliveryReport | undefined;
  isAlive: boolean;
  /** Whether it has accounts, or had some when it became unreachable. */
  isHome: boolean;
}

export interface MemberDelivery {
  /** `arriving` means that only the changes of the last seconds are outstanding. */
  logs: 'delivered' | 'arriving' | 'unreported';
  /** Whether it has no more files for the repository. */
  isDone: boolean;
}

const ARRIVING_MS_MAX = 10_000;
const NAMED_MAX = 5;
const UNREPORTED: MemberDelivery = { logs: 'unreported', isDone: false };

export function judgeDelivery(member: MemberDeliveryInputs): MemberDelivery {
  const { delivery, isAlive } = member;
  // A home that is cut off from the coordinator still accepts uploads.
  if (!isAlive && member.isHome) return UNREPORTED;
  if (delivery === undefined) return UNREPORTED;
  const { lagMs, isSending } = delivery;
  if (lagMs === null || lagMs > (isAlive ? ARRIVING_MS_MAX : 0)) return UNREPORTED;
  return { logs: lagMs === 0 ? 'delivered' : 'arriving', isDone: !isSending };
}

/** Returns the amount that is missing, with its causes and remedies. */
export function describeCompleteness(completeness: RepositoryCompleteness): string {
  const { isComplete, missing, known, unavailableFiles, unreported, lacksSpace } = completeness;
  if (isComplete) return 'nothing';
  if (missing?.files === 0) return 'only the changes of the last seconds';
  // The size of a new gap is read a moment later.
  const amount = pluralise(known.files, 'file') + (known.bytes > 0 ? `, ${formatBytes(known.bytes)}` : '');
  const parts = [missing === null ? describeUnknown(unreported) : amount];
  if (missing === null && known.files > 0) parts.push(`at least ${amount}`);
  if (unavailableFiles > 0) parts.push(`no reachable node has ${unavailableFiles} of them, so start any offline nodes`);
  if (lacksSpace) parts.push('they do not all fit, so free disk space or raise repository.capacityBytes');
  return parts.join('; ');
}

function describeUnknown(unreported: readonly string[]): string {
  if (unreported.length === 0) return 'unknown while its files are being counted';
  const more = unreported.length > NAMED_MAX ? ` and ${unreported.length - NAMED_MAX} more` : '';
  return `unknown until ${unreported.slice(0, NAMED_MAX).join(', ')}${more} ${unreported.length > 1 ? 'have' : 'has'} reported`;
}

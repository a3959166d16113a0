/**
 * Whether a blob may be deleted, and why not. Pure: what is known of it, and who has yet to report, in; a verdict with its
 * reason out. Nodes, alone or in a network, and the repository decide by this one function. Why it cannot lose the last copy
 * of anything that is referred to: docs/decisions/024-deleting-bytes.md.
 */
import { NAMED_MAX } from '../calls/deletion.js';
import { CLOCK_SKEW_MAX_MS } from '../wire/limits.js';

export const DAY_MS = 24 * 3_600_000;
/** Between the first byte of an upload or an import and the entry that names it lies less. */
export const GRACE_DAYS_MIN = 1;
/** Who read a dataset of somebody else just before its end may write a copy of it into a log so much later. */
export const COPYING_MS = 3_600_000;

const ERASED_GRACE_MS = 5000;

export interface BlobFacts {
  isNeeded: boolean;
  /** When the last record that needed it ceased to. Undefined: none ever did. */
  endedAt: number | undefined;
  /** When it came to its holder, or was last promised to stay there. */
  keptAt: number;
}

/** A member of the network, and up to when everything that it wrote is known. */
export interface Report {
  name: string;
  /** Undefined: it has not reported. */
  until: number | undefined;
}

export interface Circumstances {
  now: number;
  graceMs: number;
  /**
   * Since when the holder's oldest run under way has been running: it may read what was needed then, and what it makes is in
   * no log yet.
   */
  busySince: number | undefined;
  /** What all others who may refer to the blob have reported; the latest last. See `inOrder`. */
  reports: readonly Report[];
}

export type Verdict =
  | { may: 'go' }
  | { may: 'stay'; because: 'needed' }
  /** `until`: when the grace period ends. */
  | { may: 'stay'; because: 'grace'; until: number }
  | { may: 'stay'; because: 'work' }
  /** These have not reported what they wrote since it was last needed. */
  | { may: 'stay'; because: 'reports'; of: string[] };

export function judge({ isNeeded, endedAt, keptAt }: BlobFacts, circumstances: Circumstances): Verdict {
  const { now, graceMs, busySince, reports } = circumstances;
  if (isNeeded) return { may: 'stay', because: 'needed' };
  const lastUse = Math.max(endedAt ?? 0, keptAt);
  const until = lastUse + Math.max(graceMs, GRACE_DAYS_MIN * DAY_MS);
  if (now < until) return { may: 'stay', because: 'grace', until };
  if (busySince !== undefined && lastUse >= busySince - CLOCK_SKEW_MAX_MS) return { may: 'stay', because: 'work' };
  const of: string[] = [];
  for (const { name, until: reported } of reports) {
    if ((reported ?? 0) > lastUse + COPYING_MS || of.length === NAMED_MAX) break;
    of.push(name);
  }
  return of.length > 0 ? { may: 'stay', because: 'reports', of } : { may: 'go' };
}

/**
 * The verdict on a file of an erased account, once every member has reported. Nobody can ask for it back, so the grace
 * period only covers another user who has just stored the same bytes and is about to write the entry.
 */
export function judgeErased(
  { isNeeded, keptAt }: Omit<BlobFacts, 'endedAt'>,
  { now, busySince }: Pick<Circumstances, 'now' | 'busySince'>,
): Verdict {
  if (isNeeded) return { may: 'stay', because: 'needed' };
  if (now < keptAt + ERASED_GRACE_MS) return { may: 'stay', because: 'grace', until: keptAt + ERASED_GRACE_MS };
  return busySince !== undefined && keptAt >= busySince ? { may: 'stay', because: 'work' } : { may: 'go' };
}

export interface JudgeClock {
  now(): number;
  /** See CautiousClock. */
  past?(time: number): number;
}

/** Corrects times that a fast clock wrote, which would keep a blob until that date. */
export function withPastTimes<T extends { keptAt: number; endedAt?: number | undefined }>(
  facts: T,
  clock: JudgeClock,
): T {
  const past = (time: number) => clock.past?.(time) ?? time;
  return { ...facts, keptAt: past(facts.keptAt), ...(facts.endedAt !== undefined && { endedAt: past(facts.endedAt) }) };
}

/** Those who have to report first are first. */
export function inOrder(reports: readonly Report[]): Report[] {
  return [...reports].sort((a, b) => (a.until ?? 0) - (b.until ?? 0) || (a.name < b.name ? -1 : 1));
}

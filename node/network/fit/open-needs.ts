/** The needs of one account's unfinished jobs and invocations. They are updated one piece of work at a time. */
import { type Fingerprint, fingerprintOf } from '../../../protocol/account/catalog.js';
import { type Need, needsOfInvocation, needsOfJob } from '../../../protocol/account/needs.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { ACCOUNT_NEEDS_MAX, type DemandReport } from '../../../protocol/calls/catalog.js';

/** A node hashes large reference data only at its first use, so one that has the key ranks above one that does not. */
function withBareKey(need: Need): Need[] {
  return need.kind === 'reference' && need.digest !== undefined ? [need, { ...need, digest: undefined }] : [need];
}

export class OpenNeeds {
  private readonly byWork = new Map<string, Fingerprint[]>();
  /** How many open jobs and invocations have each need. */
  private readonly counts = new Map<Fingerprint, number>();
  private readonly pinned = new Set<string>();
  private readonly used = new Set<Fingerprint>();

  get isEmpty(): boolean {
    return this.byWork.size === 0 && this.used.size === 0;
  }

  ids(): Iterable<string> {
    return this.byWork.keys();
  }

  /** Reads the job or invocation with this id again. */
  update(view: Pick<AccountView, 'get'>, id: string, unrecorded: readonly Need[]): void {
    this.remove(id);
    const job = view.get('job', id);
    const invocation = view.get('invocation', id);
    const needs = job ? needsOfJob(job) : needsOfInvocation(invocation ?? {});
    const fingerprints = [...needs, ...unrecorded].flatMap(withBareKey).map(fingerprintOf);
    for (const need of fingerprints) if (this.used.size < ACCOUNT_NEEDS_MAX) this.used.add(need);
    if (fingerprints.length === 0 || job?.outcome || job?.cancelled || invocation?.ended) return;
    this.byWork.set(id, fingerprints);
    for (const need of fingerprints) this.counts.set(need, (this.counts.get(need) ?? 0) + 1);
    if (invocation?.needs || needs.some(({ kind }) => kind === 'reference')) this.pinned.add(id);
  }

  /** The needs are sorted, so that every home reports the same ones when there are too many. */
  report(account: string): Omit<DemandReport, 'next'> {
    const open = [...this.counts.keys()].sort().slice(0, ACCOUNT_NEEDS_MAX);
    return { account, open, used: [...this.used], isPinned: this.pinned.size > 0 };
  }

  markReported(): void {
    this.used.clear();
  }

  private remove(id: string): void {
    for (const need of this.byWork.get(id) ?? []) {
      const left = (this.counts.get(need) ?? 1) - 1;
      if (left > 0) this.counts.set(need, left);
      else this.counts.delete(need);
    }
    this.byWork.delete(id);
    this.pinned.delete(id);
  }
}

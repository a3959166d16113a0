/** Incrementally tracks the tools and reference data that one account's unfinished jobs and invocations need. */
import { type Fingerprint, fingerprintOf, withoutCode } from '../../../protocol/account/catalog.js';
import {
  acceptorOf,
  BUNDLED_CODE,
  bareDigest,
  type Need,
  needsOfInvocation,
  needsOfJob,
} from '../../../protocol/account/needs.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { ACCOUNT_NEEDS_MAX, type DemandReport } from '../../../protocol/calls/catalog.js';

/**
 * Adds a variant without a digest to a reference data need. Large data is hashed only at first use, so a node with just
 * the key should rank above one without.
 */
function withBareKey(need: Need): Need[] {
  return need.kind === 'reference' && need.digest !== undefined ? [need, { ...need, digest: undefined }] : [need];
}

/** Whether the need has a digest that the node which accepted the job may later replace. */
const isChangeable = (need: Need) => acceptorOf(need) !== undefined && bareDigest(need) !== BUNDLED_CODE;

export class OpenNeeds {
  /**
   * Number of times that the coordinator found no node for the account's next job. Rotates which blocked job is
   * reported.
   */
  turn = 0;
  /** Whether, at the last report, this node could run none of the account's ready jobs. */
  isBlocked = false;
  private readonly byWork = new Map<string, Fingerprint[]>();
  /** The number of unfinished jobs and invocations that have each need. */
  private readonly counts = new Map<Fingerprint, { need: Need; count: number }>();
  private readonly pinned = new Set<string>();
  private readonly used = new Set<Fingerprint>();

  get isEmpty(): boolean {
    return this.byWork.size === 0 && this.used.size === 0;
  }

  ids(): Iterable<string> {
    return this.byWork.keys();
  }

  changeable(): Need[] {
    return this.distinct().filter(isChangeable);
  }

  /** Re-reads the job or invocation with this id and updates the tracked needs. */
  update(view: Pick<AccountView, 'get'>, id: string, unrecorded: readonly Need[]): void {
    this.remove(id);
    const job = view.get('job', id);
    const invocation = view.get('invocation', id);
    const needs = job ? needsOfJob(job) : needsOfInvocation(invocation ?? {});
    const all = new Map([...needs, ...unrecorded].flatMap(withBareKey).map((need) => [fingerprintOf(need), need]));
    const fingerprints = [...all.keys()];
    for (const need of fingerprints) if (this.used.size < ACCOUNT_NEEDS_MAX) this.used.add(withoutCode(need));
    if (fingerprints.length === 0 || job?.outcome || job?.cancelled || invocation?.ended) return;
    this.byWork.set(id, fingerprints);
    for (const [key, need] of all) this.counts.set(key, { need, count: (this.counts.get(key)?.count ?? 0) + 1 });
    if (invocation?.needs || needs.some((need) => need.kind === 'reference' || isChangeable(need))) this.pinned.add(id);
  }

  /**
   * Builds the account's report for the coordinator. Needs are sorted, so that every home truncates a long list in the
   * same way.
   */
  report(account: string): Omit<DemandReport, 'next'> {
    const open = [...this.counts.keys()].sort().slice(0, ACCOUNT_NEEDS_MAX);
    const readsReferences = this.distinct().some(({ kind }) => kind === 'reference');
    return { account, open, used: [...this.used], isPinned: this.pinned.size > 0, readsReferences };
  }

  markReported(): void {
    this.used.clear();
  }

  private distinct(): Need[] {
    return Array.from(this.counts.values(), ({ need }) => need);
  }

  private remove(id: string): void {
    for (const need of this.byWork.get(id) ?? []) {
      const entry = this.counts.get(need);
      if (entry && entry.count > 1) entry.count -= 1;
      else this.counts.delete(need);
    }
    this.byWork.delete(id);
    this.pinned.delete(id);
  }
}

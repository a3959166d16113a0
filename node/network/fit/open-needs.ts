/** Incrementally tracks the tools and reference data that one account's unfinished jobs and invocations need. */
import {
  fingerprintToolOrReference,
  type ToolOrReferenceFingerprint,
  withoutToolCodeFingerprint,
} from '../../../protocol/account/catalog.js';
import {
  BUILT_IN_TOOL_CODE_DIGEST,
  getDigestWithoutNode,
  getInvocationRequirements,
  getJobRunRequirements,
  getRequirementOriginNodeHash,
  type ToolOrDataRequirement,
} from '../../../protocol/account/needs.js';
import type { AccountView } from '../../../protocol/account/records.js';
import {
  ACCOUNT_TOOL_AND_DATA_NEEDS_MAX,
  type AccountToolAndDataNeedsReport,
} from '../../../protocol/calls/catalog.js';

/**
 * Returns a reference data requirement plus a copy without the content digest. Large reference data is hashed only at
 * first use, so a node that matches only the data table key should rank above a node that lacks the key.
 */
function withBareKey(need: ToolOrDataRequirement): ToolOrDataRequirement[] {
  return need.kind === 'reference' && need.digest !== undefined ? [need, { ...need, digest: undefined }] : [need];
}

/** Whether a tool or reference data requirement has a digest that the node which accepted the job may later replace. */
const isChangeable = (need: ToolOrDataRequirement) =>
  getRequirementOriginNodeHash(need) !== undefined && getDigestWithoutNode(need) !== BUILT_IN_TOOL_CODE_DIGEST;

export class PendingToolAndDataNeedsTracker {
  /**
   * Number of times that the coordinator found no node for the account's next job. Rotates which blocked job is
   * reported.
   */
  turn = 0;
  /** Whether, at the last report, this node could run none of the account's ready jobs. */
  isBlocked = false;
  private readonly byWork = new Map<string, ToolOrReferenceFingerprint[]>();
  /** The number of unfinished jobs and invocations that require each tool or item of reference data. */
  private readonly counts = new Map<ToolOrReferenceFingerprint, { need: ToolOrDataRequirement; count: number }>();
  private readonly pinned = new Set<string>();
  private readonly used = new Set<ToolOrReferenceFingerprint>();

  get isEmpty(): boolean {
    return this.byWork.size === 0 && this.used.size === 0;
  }

  ids(): Iterable<string> {
    return this.byWork.keys();
  }

  changeable(): ToolOrDataRequirement[] {
    return this.distinct().filter(isChangeable);
  }

  /** Re-reads the job or invocation with this id, and updates which tools and reference data it requires. */
  update(view: Pick<AccountView, 'get'>, id: string, unrecorded: readonly ToolOrDataRequirement[]): void {
    this.remove(id);
    const job = view.get('job', id);
    const invocation = view.get('invocation', id);
    const needs = job ? getJobRunRequirements(job) : getInvocationRequirements(invocation ?? {});
    const all = new Map(
      [...needs, ...unrecorded].flatMap(withBareKey).map((need) => [fingerprintToolOrReference(need), need]),
    );
    const fingerprints = [...all.keys()];
    for (const need of fingerprints)
      if (this.used.size < ACCOUNT_TOOL_AND_DATA_NEEDS_MAX) this.used.add(withoutToolCodeFingerprint(need));
    if (fingerprints.length === 0 || job?.outcome || job?.cancelled || invocation?.ended) return;
    this.byWork.set(id, fingerprints);
    for (const [key, need] of all) this.counts.set(key, { need, count: (this.counts.get(key)?.count ?? 0) + 1 });
    if (invocation?.needs || needs.some((need) => need.kind === 'reference' || isChangeable(need))) this.pinned.add(id);
  }

  /**
   * Builds the report of the account's required tools and reference data for the coordinator. It is sorted, so that
   * every home truncates a long list in the same way.
   */
  report(account: string): Omit<AccountToolAndDataNeedsReport, 'next'> {
    const open = [...this.counts.keys()].sort().slice(0, ACCOUNT_TOOL_AND_DATA_NEEDS_MAX);
    const readsReferences = this.distinct().some(({ kind }) => kind === 'reference');
    return { account, open, used: [...this.used], isPinned: this.pinned.size > 0, readsReferences };
  }

  markReported(): void {
    this.used.clear();
  }

  private distinct(): ToolOrDataRequirement[] {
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

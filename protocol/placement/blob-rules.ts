/**
 * Applies placement rules to blobs. A blob may be stored wherever any account that references it allows. Identical
 * content is one blob, so otherwise the strictest owner would block replication of everyone's empty files. A node that
 * holds a blob without its owner's log asks the repository for the owners.
 */

import {
  type BlobOwnerAccount,
  DATA_PLACEMENT_BLOBS_PAGE_MAX,
  type LocalOnlyBlobNeeds,
  OWNERS_PER_BLOB_MAX,
} from '../calls/placement.js';
import { INTERMEDIATE_REFERENCE_KIND } from '../log/blob-needs.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from '../log/namespaces.js';
import type { KeyValueStore } from '../runtime/store/store.js';
import type { DataPlacementPolicy } from './policy.js';

export interface BlobPlacementRule {
  /** The institution that the blob must not leave, if only local-only accounts reference it. */
  localTo: string | undefined;
  /** The institutions of the blob's owners. */
  institutions?: string[];
  /** Set if the blob's owner is unknown, in which case it must not be copied for now. */
  isUnknown?: true;
  whyNot(peer: string): string | undefined;
}

export interface BlobPlacementRulesDeps {
  policy: DataPlacementPolicy;
  store: Pick<KeyValueStore, 'iterate'>;
  /** Asks the repository for the owners of a page of blobs. Undefined on the repository itself. */
  askOwners: ((blobs: string[]) => Promise<BlobOwnerAccount[][]>) | undefined;
  /**
   * Lists the accounts whose jobs produced the blob on this node. Their homes fetch it before any log references it.
   */
  producersOf: ((blob: string) => AsyncIterable<string>) | undefined;
  /** Whether this node replicates the account's files, as its home does. Absent on the repository. */
  isServed?: (account: string) => boolean;
}

/** Asks a node which of the blobs its institution's local-only accounts need. */
export type LocalOnlyNeedsQuery = (peer: string, blobs: string[]) => Promise<LocalOnlyBlobNeeds>;

const UNKNOWN_OWNER: BlobPlacementRule = {
  localTo: undefined,
  isUnknown: true,
  whyNot: () => "the file's owner is unknown because the repository cannot be reached",
};

export class BlobPlacementRules {
  readonly policy: DataPlacementPolicy;
  /** The next owner query, which collects blobs while the previous one is in progress. */
  private nextQuery: { blobs: string[]; owners: Promise<BlobOwnerAccount[][]> } | undefined;
  private lastQuery: Promise<unknown> = Promise.resolve();
  private askNeeds: LocalOnlyNeedsQuery | undefined;

  constructor(private readonly deps: BlobPlacementRulesDeps) {
    this.policy = deps.policy;
  }

  /** Supplies the query for `whyNotGiven`, once this process has a network host. */
  use(askNeeds: LocalOnlyNeedsQuery): void {
    this.askNeeds = askNeeds;
  }

  /**
   * Returns the locally known accounts that reference the blob, or else those that once did. Of accounts with the same
   * placement rules, only one is returned.
   */
  async localOwners(blob: string): Promise<BlobOwnerAccount[]> {
    return (await this.findOwners(blob)).known;
  }

  /** Returns the result of `localOwners`, and the accounts served by this node that need the blob. */
  private async findOwners(blob: string): Promise<Record<'known' | 'served', BlobOwnerAccount[]>> {
    const { policy, store, isServed } = this.deps;
    const needing = new Map<string, BlobOwnerAccount>();
    const former = new Map<string, BlobOwnerAccount>();
    const served = new Map<string, BlobOwnerAccount>();
    for await (const [key, endedAt] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.blob, keyRangeUnder(blob))) {
      const [, account = '', kind] = key.split('/');
      await policy.learn(account);
      const origin = policy.originOf(account);
      const rules = policy.isLocalOnly(account) ? account : (origin ?? '');
      (endedAt.length === 0 ? needing : former).set(rules, { account, origin });
      const isReplicated = endedAt.length === 0 && kind !== INTERMEDIATE_REFERENCE_KIND;
      if (isReplicated && isServed?.(account)) served.set(rules, { account, origin });
    }
    return { known: [...(needing.size > 0 ? needing : former).values()], served: [...served.values()] };
  }

  /** Serves `askOwners` on the repository. The least restricted owners come first, since the list is truncated. */
  async answerOwners(blobs: readonly string[]): Promise<BlobOwnerAccount[][]> {
    const strictness = (owner: BlobOwnerAccount) => {
      const { isLocalOnly, maySendTo } = this.policy.factsOf(owner);
      return isLocalOnly ? 2 : Number(maySendTo !== null);
    };
    const all: BlobOwnerAccount[][] = [];
    for (const blob of blobs) {
      all.push(
        (await this.localOwners(blob)).sort((a, b) => strictness(a) - strictness(b)).slice(0, OWNERS_PER_BLOB_MAX),
      );
    }
    return all;
  }

  /** Returns each blob's owners according to this node and the repository. Rejects if the repository is unreachable. */
  async allOwners(blobs: string[]): Promise<BlobOwnerAccount[][]> {
    const remote = (await this.deps.askOwners?.(blobs)) ?? [];
    const all: BlobOwnerAccount[][] = [];
    for (const [index, blob] of blobs.entries())
      all.push([...(await this.localOwners(blob)), ...(remote[index] ?? [])]);
    return all;
  }

  /** Returns all owners of one blob. Concurrent calls are batched into one repository query. */
  async ownersOf(blob: string): Promise<BlobOwnerAccount[]> {
    if (this.nextQuery === undefined || this.nextQuery.blobs.length >= DATA_PLACEMENT_BLOBS_PAGE_MAX) {
      const blobs: string[] = [];
      const owners = this.lastQuery.then(() => {
        if (this.nextQuery?.blobs === blobs) this.nextQuery = undefined;
        return this.allOwners(blobs);
      });
      this.nextQuery = { blobs, owners };
      this.lastQuery = owners.catch(() => {});
    }
    const { blobs, owners } = this.nextQuery;
    const index = blobs.push(blob) - 1;
    return (await owners)[index] ?? [];
  }

  /**
   * Returns the rule by which this node replicates each blob. The map is empty in a network without rules. A blob that
   * this node serves only for local-only accounts is local even if an account elsewhere has it too, because that
   * account's copies end with it.
   */
  async of(blobs: readonly string[]): Promise<Map<string, BlobPlacementRule>> {
    const rules = new Map<string, BlobPlacementRule>();
    if (this.policy.isUnused) return rules;
    const unknown: string[] = [];
    for (const blob of blobs) {
      const { known, served } = await this.findOwners(blob);
      const isLocal = served.length > 0 && served.every(({ account }) => this.policy.isLocalHere(account));
      const owners = isLocal ? served : known;
      if (owners.length === 0) unknown.push(blob);
      rules.set(blob, owners.length > 0 ? this.ruleFor(owners) : UNKNOWN_OWNER);
    }
    while (unknown.length > 0) {
      const page = unknown.splice(0, DATA_PLACEMENT_BLOBS_PAGE_MAX);
      const owners = await this.deps.askOwners?.(page).catch(() => undefined);
      if (owners === undefined) break;
      const unnamed = this.ruleForUnnamed();
      for (const [index, blob] of page.entries())
        rules.set(blob, owners[index]?.length ? this.ruleFor(owners[index]) : unnamed);
    }
    return rules;
  }

  /**
   * Returns why the blob must not be sent to the peer. If no local log references it, a peer that has registered is
   * trusted to have checked, since it has the referencing log.
   */
  async whyNotGiven(blob: string, peer: string): Promise<string | undefined> {
    if (this.policy.isUnused) return undefined;
    const owners = await this.localOwners(blob);
    const reason = this.ruleFor(owners).whyNot(peer);
    if (reason === undefined && (owners.length > 0 || this.policy.hasRegistered(peer))) return undefined;
    for await (const account of this.deps.producersOf?.(blob) ?? []) {
      await this.policy.learn(account);
      if (this.policy.mayPlace(account, peer)) return undefined;
    }
    const all = await this.ownersOf(blob).catch(() => owners);
    const rule = this.ruleFor(all);
    const refusal = rule.whyNot(peer);
    return refusal !== undefined && (await this.isAwaitedBy(peer, blob, rule)) ? undefined : refusal;
  }

  /**
   * Whether an account at the peer has imported the blob without the repository's knowledge, because the account is
   * local-only or the peer's replication is paused.
   */
  private async isAwaitedBy(peer: string, blob: string, { localTo }: BlobPlacementRule): Promise<boolean> {
    const { policy } = this;
    const hasLocalOnly = policy.listLocalOnlyInstitutions().get(policy.institutionOfPeer(peer) ?? '');
    if (peer === policy.self || (localTo !== undefined && !hasLocalOnly)) return false;
    const needs = await this.askNeeds?.(peer, [blob]).catch(() => undefined);
    return needs?.awaited.includes(blob) ?? false;
  }

  ruleFor(owners: readonly BlobOwnerAccount[]): BlobPlacementRule {
    const { policy } = this;
    const first = owners.find(({ account }) => policy.isLocalHere(account)) ?? owners[0];
    const isLocal = first !== undefined && owners.every((owner) => policy.isLocalOnly(owner));
    return {
      localTo: isLocal ? policy.factsOf(first).institution : undefined,
      institutions: owners.flatMap((owner) => policy.factsOf(owner).institution ?? []),
      whyNot: (peer) =>
        owners.some((owner) => policy.mayPlace(owner, peer)) ? undefined : first && policy.whyNot(first, peer),
    };
  }

  /**
   * Returns this institution's strictest placement rule, for a blob that no log references. Such a blob may be the
   * output of an abandoned job.
   */
  private ruleForUnnamed(): BlobPlacementRule {
    const account = [...this.policy.rules.accounts.keys()].find((one) => this.policy.isLocalHere(one));
    return this.ruleFor([account === undefined ? this.policy.ownUsers : { account }]);
  }
}

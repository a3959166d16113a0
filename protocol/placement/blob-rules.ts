/**
 * Applies placement rules to blobs. A blob may go wherever one of the accounts that name it may go: equal bytes are one
 * blob, so the strictest owner would otherwise keep everybody's empty files from being copied. A node often holds blobs
 * without their owner's log, and then asks the repository whose they are.
 */
import { BLOBS_PAGE_MAX, type BlobOwner, OWNERS_PER_BLOB_MAX } from '../calls/placement.js';
import { below, LOG_NAMESPACE } from '../log/namespaces.js';
import type { Store } from '../runtime/store/store.js';
import type { PlacementPolicy } from './policy.js';

export interface BlobRule {
  /** The institution that the blob must not leave, if only local-only accounts name it. */
  localTo: string | undefined;
  /** The institutions of the blob's owners. */
  institutions?: string[];
  /** Its owner could not be found out, so it goes nowhere for now. */
  isUnknown?: true;
  whyNot(peer: string): string | undefined;
}

export interface BlobRulesDeps {
  policy: PlacementPolicy;
  store: Pick<Store, 'iterate'>;
  /** Asks the repository about one page of blobs. The repository itself has nobody to ask. */
  askOwners?(blobs: string[]): Promise<BlobOwner[][]>;
  /** The accounts whose jobs made the blob here, and whose homes fetch it before any log names it. */
  producersOf?(blob: string): AsyncIterable<string>;
}

const UNKNOWN_OWNER: BlobRule = {
  localTo: undefined,
  isUnknown: true,
  whyNot: () => 'the repository cannot be asked whose file it is',
};

export class BlobRules {
  readonly policy: PlacementPolicy;
  /** The question that collects blobs while the one before it is under way. */
  private nextQuestion: { blobs: string[]; owners: Promise<BlobOwner[][]> } | undefined;
  private lastAnswer: Promise<unknown> = Promise.resolve();

  constructor(private readonly deps: BlobRulesDeps) {
    this.policy = deps.policy;
  }

  /** The accounts here that need the blob, or else those that once did. Of accounts with equal rules it names one. */
  async localOwners(blob: string): Promise<BlobOwner[]> {
    const { policy, store } = this.deps;
    const [needing, former] = [new Map<string, BlobOwner>(), new Map<string, BlobOwner>()];
    for await (const [key, endedAt] of store.iterate(LOG_NAMESPACE.blob, below(blob))) {
      const [, account = ''] = key.split('/');
      await policy.learn(account);
      const origin = policy.originOf(account);
      (endedAt.length === 0 ? needing : former).set(policy.isLocalOnly(account) ? account : (origin ?? ''), {
        account,
        origin,
      });
    }
    return [...(needing.size > 0 ? needing : former).values()];
  }

  /** The repository's answer to `askOwners`. The least restricted owners come first, since the list is cut. */
  async answerOwners(blobs: readonly string[]): Promise<BlobOwner[][]> {
    const strictness = (owner: BlobOwner) => {
      const { isLocalOnly, maySendTo } = this.policy.factsOf(owner);
      return isLocalOnly ? 2 : Number(maySendTo !== null);
    };
    const all: BlobOwner[][] = [];
    for (const blob of blobs) {
      all.push(
        (await this.localOwners(blob)).sort((a, b) => strictness(a) - strictness(b)).slice(0, OWNERS_PER_BLOB_MAX),
      );
    }
    return all;
  }

  /** The owners that are known here or at the repository, for one page of blobs. Rejects if that cannot be asked. */
  async allOwners(blobs: string[]): Promise<BlobOwner[][]> {
    const remote = (await this.deps.askOwners?.(blobs)) ?? [];
    const all: BlobOwner[][] = [];
    for (const [index, blob] of blobs.entries())
      all.push([...(await this.localOwners(blob)), ...(remote[index] ?? [])]);
    return all;
  }

  /** As `allOwners`, for one blob. Concurrent callers share their questions to the repository. */
  async ownersOf(blob: string): Promise<BlobOwner[]> {
    if (this.nextQuestion === undefined || this.nextQuestion.blobs.length >= BLOBS_PAGE_MAX) {
      const blobs: string[] = [];
      const owners = this.lastAnswer.then(() => {
        if (this.nextQuestion?.blobs === blobs) this.nextQuestion = undefined;
        return this.allOwners(blobs);
      });
      this.nextQuestion = { blobs, owners };
      this.lastAnswer = owners.catch(() => {});
    }
    const { blobs, owners } = this.nextQuestion;
    const index = blobs.push(blob) - 1;
    return (await owners)[index] ?? [];
  }

  /** Where this node may place further copies. The result is empty in a network without rules. */
  async of(blobs: readonly string[]): Promise<Map<string, BlobRule>> {
    const rules = new Map<string, BlobRule>();
    if (this.policy.isUnused) return rules;
    const unknown: string[] = [];
    for (const blob of blobs) {
      const owners = await this.localOwners(blob);
      if (owners.length === 0) unknown.push(blob);
      rules.set(blob, owners.length > 0 ? this.ruleFor(owners) : UNKNOWN_OWNER);
    }
    while (unknown.length > 0) {
      const page = unknown.splice(0, BLOBS_PAGE_MAX);
      const owners = await this.deps.askOwners?.(page).catch(() => undefined);
      if (owners === undefined) break;
      const unnamed = this.ruleForUnnamed();
      for (const [index, blob] of page.entries())
        rules.set(blob, owners[index]?.length ? this.ruleFor(owners[index]) : unnamed);
    }
    return rules;
  }

  /**
   * Why the blob's bytes may not be given to the peer. If no log here names the blob, a current version is trusted to have
   * checked that itself: it has the log from which it knows the blob's id.
   */
  async whyNotGiven(blob: string, peer: string): Promise<string | undefined> {
    if (this.policy.isUnused) return undefined;
    const owners = await this.localOwners(blob);
    const reason = this.ruleFor(owners).whyNot(peer);
    if (reason === undefined && (owners.length > 0 || this.policy.knowsRules(peer))) return undefined;
    for await (const account of this.deps.producersOf?.(blob) ?? []) {
      await this.policy.learn(account);
      if (this.policy.mayPlace(account, peer)) return undefined;
    }
    const all = await this.ownersOf(blob).catch(() => owners);
    return this.ruleFor(all).whyNot(peer);
  }

  ruleFor(owners: readonly BlobOwner[]): BlobRule {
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

  /** A blob that no log names may be the output of an abandoned run, so the strictest rule of this institution applies. */
  private ruleForUnnamed(): BlobRule {
    const account = [...this.policy.rules.accounts.keys()].find((one) => this.policy.isLocalHere(one));
    return this.ruleFor([account === undefined ? this.policy.ownUsers : { account }]);
  }
}

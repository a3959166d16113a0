/**
 * Answers where an account's log, bytes and jobs may go, at a node and at the coordinator alike. It collects the facts for
 * verdict.ts from the signed rules, the member list and the account's leases.
 */
import { type BlobOwner, placementErrors } from '../calls/placement.js';
import { below, LOG_NAMESPACE } from '../log/namespaces.js';
import { segmentRow } from '../log/rows.js';
import { readJson, type Store } from '../runtime/store/store.js';
import { checkSegmentLease } from '../trust/guest-lease.js';
import { isInstitutionLog } from '../trust/institution.js';
import type { MemberList } from '../trust/members.js';
import type { RosterSeat } from '../trust/roster.js';
import { nodeNumberOf } from '../wire/ids.js';
import { isUpgradedVersion } from '../wire/versions.js';
import { latestRule, type PlacementRules } from './rules.js';
import {
  type Institutions,
  intersection,
  type NodeFacts,
  type OwnerFacts,
  whyNotAtStandby,
  whyNotHeld,
  whyNotHosted,
} from './verdict.js';

export interface PlacementNetwork {
  members: Pick<MemberList, 'coordinator' | 'institutionOf' | 'byNumber' | 'version'>;
  statusOf(peer: string): { state: string; version?: string | undefined } | undefined;
  /** The coordinator's standby. Only the coordinator sends data to it. */
  standby?(): Pick<RosterSeat, 'peerId' | 'institution'> | undefined;
}

export interface PlacementDeps {
  /** This process's PeerId. */
  self: string;
  rules: PlacementRules;
  store: Pick<Store, 'iterate'>;
  isErased(account: string): boolean;
  /** The node that created an account, if that is known without reading its log. */
  originOf?(account: string): string | undefined;
}

interface MemberIndex {
  /** The state of the member list and of the rules from which this was built. */
  state: string;

  /** The nodes that have signed rules, by institution. */
  signers: Map<string | undefined, string[]>;
}

/** An account, with the node that created it if the caller knows that. */
export type Owner = string | BlobOwner;

export class PlacementPolicy {
  readonly self: string;
  readonly rules: PlacementRules;
  private network: PlacementNetwork | undefined;
  /** Read from stored logs, so it has no more entries than there are logs. */
  private readonly origins = new Map<string, string>();
  private cachedIndex: MemberIndex | undefined;

  constructor(private readonly deps: PlacementDeps) {
    this.self = deps.self;
    this.rules = deps.rules;
  }

  use(network: PlacementNetwork): void {
    this.network = network;
  }

  /** No member has ever signed a rule, so callers can skip their checks. */
  get isUnused(): boolean {
    return this.rules.revision === 0;
  }

  /** For an account that is at home here. For any other, `learn` comes first. */
  mayPlace(owner: Owner, peer: string): boolean {
    return this.whyNot(owner, peer) === undefined;
  }

  whyNot(owner: Owner, peer: string): string | undefined {
    if (this.isUnused) return undefined;
    const standby = this.network?.standby?.();
    if (peer === standby?.peerId) return whyNotAtStandby(this.factsOf(owner), standby.institution);
    const isRepository = peer === this.network?.members.coordinator;
    return whyNotHeld(this.factsOf(owner), isRepository ? 'repository' : this.nodeFacts(owner, peer));
  }

  whyNotHome(owner: Owner, peer: string): string | undefined {
    return this.isUnused ? undefined : whyNotHosted(this.factsOf(owner), this.nodeFacts(owner, peer));
  }

  /** Error: `placement/forbidden`. */
  async require(account: string, peer: string): Promise<void> {
    await this.learn(account);
    const reason = this.whyNot(account, peer);
    if (reason !== undefined) throw placementErrors('forbidden', { reason });
  }

  /** Reads from the account's stored leases which node created it. Its id does not tell if that was before the node joined. */
  async learn(account: string): Promise<void> {
    if (this.isUnused || this.network === undefined || this.origins.has(account)) return;
    const { coordinator } = this.network.members;
    for await (const [, bytes] of this.deps.store.iterate(LOG_NAMESPACE.segment, {
      ...below(account),
      reverse: true,
    })) {
      const { lease } = checkSegmentLease(segmentRow.parse(readJson(bytes)).lease, { coordinator });
      const origin = lease.epoch === 0 ? lease.node : lease.origin;
      if (origin === undefined) continue;
      this.origins.set(account, origin);
      return;
    }
  }

  originOf(owner: Owner): string | undefined {
    if (typeof owner !== 'string') return owner.origin ?? this.originOf(owner.account);
    // An institution's log is under the rules of the nodes that write it, and its id holds no node number.
    if (isInstitutionLog(owner)) return this.origins.get(owner);
    return (
      this.origins.get(owner) ??
      this.deps.originOf?.(owner) ??
      this.network?.members.byNumber(nodeNumberOf(owner))?.peerId
    );
  }

  /** The ordinary users of this node, as an owner. */
  get ownUsers(): BlobOwner {
    return { account: '', origin: this.self };
  }

  institutionOfPeer(peer: string | undefined): string | undefined {
    return peer === undefined ? undefined : this.network?.members.institutionOf(peer);
  }

  knowsRules(peer: string): boolean {
    if (peer === this.self || peer === this.network?.members.coordinator) return true;
    return isUpgradedVersion(this.network?.statusOf(peer)?.version);
  }

  /** The account's rule, if it is or ever was local-only. Rules that another institution signed are ignored. */
  ruleOf(owner: Owner): ReturnType<typeof latestRule> {
    const signed = this.rules.accounts.get(typeof owner === 'string' ? owner : owner.account);
    if (signed === undefined) return undefined;
    const institution = this.institutionOfPeer(this.originOf(owner));
    const counts = (signer: string) => institution === undefined || this.institutionOfPeer(signer) === institution;
    return latestRule([...signed].filter(([signer]) => counts(signer)));
  }

  isLocalOnly(owner: Owner): boolean {
    return this.ruleOf(owner)?.isLocalOnly ?? false;
  }

  /** Whether it is a local-only account of this node's institution. */
  isLocalHere(account: string): boolean {
    return this.isLocalOnly(account) && !this.deps.isErased(account) && this.mayPlace(account, this.self);
  }

  get hasLocalOnly(): boolean {
    for (const account of this.rules.accounts.keys()) if (this.isLocalHere(account)) return true;
    return false;
  }

  factsOf(owner: Owner): OwnerFacts {
    const rule = this.ruleOf(owner);
    const institution = this.institutionOfPeer(this.originOf(owner) ?? rule?.signer);
    return { institution, maySendTo: this.maySendTo(institution), isLocalOnly: rule?.isLocalOnly ?? false };
  }

  /** The lists of nodes that have left count until a remaining node of the institution has signed its own. */
  maySendTo(institution: string | undefined): Institutions {
    const signers = institution === undefined ? [] : (this.index()?.signers.get(institution) ?? []);
    const listOf = (peer: string) => this.rules.nodes.get(peer)?.maySendTo ?? null;
    const remaining = signers.filter(
      (peer) => !['drained', 'revoked'].includes(this.network?.statusOf(peer)?.state ?? ''),
    );
    return intersection(remaining.map(listOf)) ?? intersection(signers.map(listOf));
  }

  private nodeFacts(owner: Owner, peer: string): NodeFacts {
    const { mayHoldFrom = null, hosts = null } = this.rules.nodes.get(peer) ?? {};
    const isOrigin = peer === (this.originOf(owner) ?? this.ruleOf(owner)?.signer);
    return {
      institution: this.institutionOfPeer(peer),
      knowsRules: this.knowsRules(peer),
      isOrigin,
      mayHoldFrom,
      hosts,
    };
  }

  private index(): MemberIndex | undefined {
    const members = this.network?.members;
    if (members === undefined) return undefined;
    const state = `${members.version().digest} ${this.rules.revision}`;
    if (this.cachedIndex?.state === state) return this.cachedIndex;
    const signers: MemberIndex['signers'] = new Map();
    for (const peer of this.rules.nodes.keys()) {
      const institution = members.institutionOf(peer);
      signers.set(institution, [...(signers.get(institution) ?? []), peer]);
    }

    this.cachedIndex = { state, signers };
    return this.cachedIndex;
  }
}

/**
 * This folder implements placement rules, which restrict where an account's log, files and jobs may go.
 * This file is the policy that nodes and the coordinator query. It gathers the inputs for each decision from the signed
 * rules, the member list and the account's leases.
 */
import { type BlobOwnerAccount, dataPlacementErrors } from '../calls/placement.js';
import { ACCOUNT_LOG_DB_NAMESPACES, keyRangeUnder } from '../log/namespaces.js';
import { accountLogSegmentRowSchema } from '../log/rows.js';
import { type KeyValueStore, parseStoredJson } from '../runtime/store/store.js';
import type { CoordinatorListEntry } from '../trust/coordinator-list.js';
import { isRoleGroupQuotaLogId } from '../trust/institution.js';
import type { NodeMembershipList } from '../trust/members.js';
import { verifyLogSegmentLease } from '../trust/temporary-home-lease.js';
import { getNodeNumberFromId } from '../wire/ids.js';
import {
  type DataOwnerPlacementRules,
  type DataPlacementNodeTraits,
  findHostingRuleViolation,
  findStandbyRuleViolation,
  findStorageRuleViolation,
  type InstitutionAllowList,
  intersectAllowLists,
} from './decisions.js';
import { getLatestAccountPlacementRule, type SignedDataPlacementRules } from './rules.js';

export interface NodeMembershipForDataPlacement {
  members: Pick<NodeMembershipList, 'coordinator' | 'institutionOf' | 'byNumber' | 'version'>;
  statusOf(peer: string): { state: string; version?: string | undefined } | undefined;
  /** The coordinator's standby. Only the coordinator sends data to it. */
  standby: (() => Pick<CoordinatorListEntry, 'peerId' | 'institution'> | undefined) | undefined;
}

export interface DataPlacementPolicyDeps {
  /** This process's PeerId. */
  self: string;
  rules: SignedDataPlacementRules;
  store: Pick<KeyValueStore, 'iterate'>;
  isErased(account: string): boolean;
  /** The node that created an account, if that is known without reading its log. */
  originOf: ((account: string) => string | undefined) | undefined;
}

interface MemberIndex {
  /** The versions of the member list and placement rules from which this index was built. */
  state: string;

  /** The nodes that have signed placement rules, by institution. */
  signers: Map<string | undefined, string[]>;
}

/** An account, with the node that created it if the caller knows that. */
export type AccountWithOptionalOriginNode = string | BlobOwnerAccount;

export class DataPlacementPolicy {
  readonly self: string;
  readonly rules: SignedDataPlacementRules;
  private network: NodeMembershipForDataPlacement | undefined;
  /** Account → the node that created it, cached from the stored logs. */
  private readonly origins = new Map<string, string>();
  private cachedIndex: MemberIndex | undefined;

  constructor(private readonly deps: DataPlacementPolicyDeps) {
    this.self = deps.self;
    this.rules = deps.rules;
  }

  use(network: NodeMembershipForDataPlacement): void {
    this.network = network;
  }

  /** Whether no member has ever signed a placement rule, in which case callers can skip their checks. */
  get isUnused(): boolean {
    return this.rules.revision === 0;
  }

  /** Whether the peer may hold the account's data. Call `learn` first unless this node is the account's home. */
  mayPlace(owner: AccountWithOptionalOriginNode, peer: string): boolean {
    return this.whyNot(owner, peer) === undefined;
  }

  whyNot(owner: AccountWithOptionalOriginNode, peer: string): string | undefined {
    if (this.isUnused) return undefined;
    const standby = this.network?.standby?.();
    if (peer === standby?.peerId) return findStandbyRuleViolation(this.factsOf(owner), standby.institution);
    const isRepository = peer === this.network?.members.coordinator;
    return findStorageRuleViolation(this.factsOf(owner), isRepository ? 'repository' : this.getNodeInfo(owner, peer));
  }

  whyNotHome(owner: AccountWithOptionalOriginNode, peer: string): string | undefined {
    return this.isUnused ? undefined : findHostingRuleViolation(this.factsOf(owner), this.getNodeInfo(owner, peer));
  }

  /**
   * Checks that the peer may hold the account's data.
   * @throws `placement/forbidden`
   */
  async require(account: string, peer: string): Promise<void> {
    await this.learn(account);
    const reason = this.whyNot(account, peer);
    if (reason !== undefined) throw dataPlacementErrors('forbidden', { reason });
  }

  /**
   * Loads from the stored leases which node created the account. The account id does not reveal that if the node had
   * not joined the network yet.
   */
  async learn(account: string): Promise<void> {
    if (this.isUnused || this.network === undefined || this.origins.has(account)) return;
    const { coordinator } = this.network.members;
    for await (const [, bytes] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.segment, {
      ...keyRangeUnder(account),
      reverse: true,
    })) {
      const { lease } = verifyLogSegmentLease(accountLogSegmentRowSchema.parse(parseStoredJson(bytes)).lease, {
        coordinator,
      });
      const origin = lease.epoch === 0 ? lease.node : lease.origin;
      if (origin === undefined) continue;
      this.origins.set(account, origin);
      return;
    }
  }

  originOf(owner: AccountWithOptionalOriginNode): string | undefined {
    if (typeof owner !== 'string') return owner.origin ?? this.originOf(owner.account);
    // An institution's log follows the placement rules of the nodes that write it; its id contains no node number.
    if (isRoleGroupQuotaLogId(owner)) return this.origins.get(owner);
    return (
      this.origins.get(owner) ??
      this.deps.originOf?.(owner) ??
      this.network?.members.byNumber(getNodeNumberFromId(owner))?.peerId
    );
  }

  /** A placeholder owner that represents this node's ordinary users. */
  get ownUsers(): BlobOwnerAccount {
    return { account: '', origin: this.self };
  }

  institutionOfPeer(peer: string | undefined): string | undefined {
    return peer === undefined ? undefined : this.network?.members.institutionOf(peer);
  }

  /** Whether the peer is known to have registered. The coordinator has then checked its version. */
  hasRegistered(peer: string): boolean {
    if (peer === this.self || peer === this.network?.members.coordinator) return true;
    // The coordinator's own record has an empty version until then.
    return Boolean(this.network?.statusOf(peer)?.version);
  }

  /**
   * Returns the account's placement rule, if the account is or ever was local-only. Rules that another institution
   * signed are ignored.
   */
  ruleOf(owner: AccountWithOptionalOriginNode): ReturnType<typeof getLatestAccountPlacementRule> {
    const signed = this.rules.accounts.get(typeof owner === 'string' ? owner : owner.account);
    if (signed === undefined) return undefined;
    const institution = this.institutionOfPeer(this.originOf(owner));
    const counts = (signer: string) => institution === undefined || this.institutionOfPeer(signer) === institution;
    return getLatestAccountPlacementRule([...signed].filter(([signer]) => counts(signer)));
  }

  isLocalOnly(owner: AccountWithOptionalOriginNode): boolean {
    return this.ruleOf(owner)?.isLocalOnly ?? false;
  }

  /** Whether the account is a local-only account of this node's institution. */
  isLocalHere(account: string): boolean {
    return this.isLocalOnly(account) && !this.deps.isErased(account) && this.mayPlace(account, this.self);
  }

  get hasLocalOnly(): boolean {
    for (const account of this.rules.accounts.keys()) if (this.isLocalHere(account)) return true;
    return false;
  }

  /** Lists the institutions that have had a local-only account, each with whether it still has one. */
  listLocalOnlyInstitutions(): Map<string, boolean> {
    const found = new Map<string, boolean>();
    for (const account of this.rules.accounts.keys()) {
      if (this.deps.isErased(account) || this.ruleOf(account) === undefined) continue;
      const { institution, isLocalOnly } = this.factsOf(account);
      if (institution !== undefined && !found.get(institution)) found.set(institution, isLocalOnly);
    }
    return found;
  }

  factsOf(owner: AccountWithOptionalOriginNode): DataOwnerPlacementRules {
    const rule = this.ruleOf(owner);
    const institution = this.institutionOfPeer(this.originOf(owner) ?? rule?.signer);
    return { institution, maySendTo: this.maySendTo(institution), isLocalOnly: rule?.isLocalOnly ?? false };
  }

  /**
   * Returns the institutions to which an institution's data may be sent. The placement rules of its departed nodes
   * apply until a remaining node signs its own.
   */
  maySendTo(institution: string | undefined): InstitutionAllowList {
    return this.combineLists(institution, (peer) => this.rules.nodes.get(peer)?.maySendTo ?? null);
  }

  /**
   * Returns the other institutions whose volunteers may see an institution's data. The lists combine as in `maySendTo`,
   * but there is no consent without a list, and a revoked node gives none.
   */
  trustedVolunteerSponsors(institution: string | undefined): readonly string[] {
    const listOf = (peer: string) =>
      this.network?.statusOf(peer)?.state === 'revoked' ? null : (this.rules.nodes.get(peer)?.volunteersOf ?? null);
    return this.combineLists(institution, listOf) ?? [];
  }

  private combineLists(
    institution: string | undefined,
    listOf: (peer: string) => InstitutionAllowList,
  ): InstitutionAllowList {
    const signers = institution === undefined ? [] : (this.index()?.signers.get(institution) ?? []);
    const remaining = signers.filter(
      (peer) => !['drained', 'revoked'].includes(this.network?.statusOf(peer)?.state ?? ''),
    );
    return intersectAllowLists(remaining.map(listOf)) ?? intersectAllowLists(signers.map(listOf));
  }

  private getNodeInfo(owner: AccountWithOptionalOriginNode, peer: string): DataPlacementNodeTraits {
    const { mayHoldFrom = null, hosts = null } = this.rules.nodes.get(peer) ?? {};
    const isOrigin = peer === (this.originOf(owner) ?? this.ruleOf(owner)?.signer);
    return {
      institution: this.institutionOfPeer(peer),
      hasRegistered: this.hasRegistered(peer),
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

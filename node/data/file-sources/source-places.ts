/** Finds the institution at which a bare URI was chosen, so that it keeps its meaning when it is passed on. */
import type { DatasetContent } from '../../../protocol/account/entries.js';
import { type AccountView, type DatasetRecord, getDatasetContent } from '../../../protocol/account/records.js';
import {
  getInstitutionRoleGroupQuotaLogId,
  getStandaloneRoleGroupQuotaLogId,
  isRoleGroupQuotaLogId,
} from '../../../protocol/trust/institution.js';
import { type BareUriPlace, isBareUri, qualifyUri } from './institution-uris.js';

export type SourceOwner = NonNullable<NonNullable<DatasetContent['deferred']>['sourceOwner']>;

/** Stands for a name that this node cannot find, so that no importer takes the URI for its own. */
const UNKNOWN_INSTITUTION = '(unknown)';

/** Returns a dataset's account, and its original if that is in another account. */
export function getSourceOwner(view: AccountView, dataset: string): SourceOwner {
  const { firstOriginal, copiedFrom } = view.get('dataset', dataset) ?? {};
  const original = firstOriginal ?? copiedFrom ?? dataset;
  return { account: view.account, ...(!view.get('dataset', original) && { original }) };
}

export interface SourcePlacesDeps {
  /** This node's PeerId. */
  self: string;
  /** The value of the option `name`. */
  name: string;
  /** The network's nodes, each with the name of its institution. */
  listMembers(): { peerId: string; name: string }[];
  affiliations: {
    /** The node at which a user signed up. It may be unknown until `learn` has run. */
    nodeOf(account: string): string | undefined;
    learn(account: string): Promise<void>;
    /** The node that generated an id. */
    creatorOf(id: string): string | undefined;
    institutionOfNode(peer: string | undefined): string | undefined;
  };
  isOwnUser(account: string): boolean;
  /** Returns the PeerId that has this short hash, even if the node has been revoked. */
  findNode(shortHash: string): string | undefined;
}

export class SourcePlaces {
  constructor(private readonly deps: SourcePlacesDeps) {}

  /** The name of this node's institution. Undefined at a standalone node. */
  get institution(): string | undefined {
    return this.deps.affiliations.institutionOfNode(this.deps.self);
  }

  isGuest(account: string | undefined): boolean {
    return account !== undefined && !this.deps.isOwnUser(account);
  }

  /** Whether an account's bare URI may have been meant for another node, which may have other sources. */
  mayMeanOtherNode(account: string): boolean {
    const { self, affiliations, listMembers } = this.deps;
    const hasSiblings = listMembers().some(({ peerId, name }) => name === this.institution && peerId !== self);
    return this.isGuest(account) || (affiliations.nodeOf(account) !== self && hasSiblings);
  }

  /** Where a bare URI holds if nothing records where it was chosen. */
  getDefaultPlace(account: string | undefined): BareUriPlace {
    return this.isGuest(account) ? 'own institution' : 'here';
  }

  /** Returns the URI by which an account names a place at this node. */
  toLocalUri(account: string | undefined, uri: string): string {
    return this.isGuest(account) ? qualifyUri(uri, this.institution) : uri;
  }

  /** Returns the URI by which an account names an export's target. Version 0.4.0 stored a guest's without its institution. */
  toExportUri(account: string, { uri, origin }: { uri: string; origin?: string | undefined }): string {
    if (origin === undefined || !isBareUri(uri)) return uri;
    const { affiliations, findNode } = this.deps;
    const institution = affiliations.institutionOfNode(findNode(origin));
    const isOwn = institution === affiliations.institutionOfNode(affiliations.nodeOf(account));
    return isOwn ? uri : qualifyUri(uri, institution);
  }

  async findUserInstitution(account: string): Promise<string | undefined> {
    const { affiliations } = this.deps;
    if (!isRoleGroupQuotaLogId(account)) await affiliations.learn(account);
    return affiliations.institutionOfNode(this.findAccountNode(account));
  }

  /** Returns the name to compare with the institution that an imported file records. */
  async findImporterInstitution(account: string): Promise<string | undefined> {
    return this.institution === undefined ? this.deps.name : this.findUserInstitution(account);
  }

  /** Where the bare URI of a deferred dataset without `sourceNode` holds, for the account that fetches it. */
  async findOwnerPlace(owner: SourceOwner, account: string): Promise<BareUriPlace> {
    const { affiliations } = this.deps;
    const guessed = this.guessOriginalNode(owner);
    if (guessed === undefined && owner.account === account) return this.getDefaultPlace(account);
    const institution = affiliations.institutionOfNode(guessed) ?? (await this.findUserInstitution(owner.account));
    return institution === this.institution ? 'here' : 'elsewhere';
  }

  /** Returns the institution at which a dataset's bare URI holds, for an archive. */
  findSourceInstitution(view: AccountView, record: DatasetRecord): string | undefined {
    const { self, affiliations } = this.deps;
    const { origin, deferred } = getDatasetContent(view, record) ?? {};
    if (!isBareUri(origin?.uri ?? '')) return undefined;
    const outcome = view.get('job', record.job ?? '')?.outcome;
    const fetchedBy = !deferred?.sourceOwner && outcome?.outputs[record.output ?? '']?.origin && outcome.executor;
    const owner = deferred?.sourceOwner ?? getSourceOwner(view, record.id);
    const node =
      deferred?.sourceNode ?? this.guessOriginalNode(owner) ?? (fetchedBy || this.findAccountNode(owner.account));
    // A standalone node has no institution, and its archives are how its users move to its successor.
    return node === self ? this.institution : (affiliations.institutionOfNode(node) ?? UNKNOWN_INSTITUTION);
  }

  /** Returns a node of an account's institution. A library's account may be the institution's own log. */
  private findAccountNode(account: string): string | undefined {
    const { affiliations, listMembers } = this.deps;
    if (this.institution === undefined || !isRoleGroupQuotaLogId(account)) return affiliations.nodeOf(account);
    return listMembers().find(({ peerId, name }) =>
      [getInstitutionRoleGroupQuotaLogId(name), getStandaloneRoleGroupQuotaLogId(peerId)].includes(account),
    )?.peerId;
  }

  /** Copies of earlier releases do not record whose they were, but the original's id may tell which node created it. */
  private guessOriginalNode({ original }: SourceOwner): string | undefined {
    return original && this.deps.affiliations.creatorOf(original);
  }
}

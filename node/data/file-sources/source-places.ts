/** Finds the institution at which a bare URI was chosen, so that it keeps its meaning when it is passed on. */
import { type AccountView, type DatasetRecord, getDatasetContent } from '../../../protocol/account/records.js';
import { type BareUriPlace, isBareUri, qualifyUri } from './institution-uris.js';

export interface SourcePlacesDeps {
  /** This node's PeerId. */
  self: string;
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
    await affiliations.learn(account);
    return affiliations.institutionOfNode(affiliations.nodeOf(account));
  }

  /** Returns the node that created a dataset's original, if that is in another account. */
  findOriginalNode(view: AccountView, dataset: string): string | undefined {
    const { firstOriginal, copiedFrom } = view.get('dataset', dataset) ?? {};
    const original = firstOriginal ?? copiedFrom ?? dataset;
    return view.get('dataset', original) ? undefined : this.deps.affiliations.creatorOf(original);
  }

  /** Returns a node of the institution at which a dataset's bare URI holds, for an archive. */
  findSourceNode(view: AccountView, record: DatasetRecord): string | undefined {
    const { origin, deferred } = getDatasetContent(view, record) ?? {};
    if (!isBareUri(origin?.uri ?? '')) return undefined;
    const outcome = view.get('job', record.job ?? '')?.outcome;
    const fetchedBy = outcome?.outputs[record.output ?? '']?.origin && outcome.executor;
    const node =
      deferred?.sourceNode ??
      origin?.sourceNode ??
      this.findOriginalNode(view, record.id) ??
      (fetchedBy || this.deps.affiliations.nodeOf(view.account));
    // A standalone node has no institution, and its archives are how its users move to its successor.
    return node === this.deps.self && this.institution === undefined ? undefined : node;
  }
}

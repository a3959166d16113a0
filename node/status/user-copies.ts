/** Describes which node serves a user and where the user's data is stored, for the home page and dataset details. */
import { isIntermediate } from '../../protocol/account/intermediates.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  listUnpurged,
} from '../../protocol/account/records.js';
import { formatFinding } from '../../protocol/risk/assessment.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../protocol/runtime/event-loop-yielder.js';
import { LruCache } from '../../protocol/runtime/lru-cache.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { findHolder, type ReplicaHolderList } from '../network/replication/holders.js';
import type { ReplicationDurabilityTracker } from '../network/replication/replication.js';
import type { WriteReplicationWaiter } from '../network/replication/second-holder.js';
import type { NodeStatusReporter } from './node-status.js';
import type { NodeRiskReporter } from './risk.js';

/**
 * Maximum number of datasets that the home page counts. For larger accounts it covers only the current history's
 * latest. The status page counts all.
 */
const DATASETS_MAX = 500;
/** A count of all datasets is reused for this many times its duration, so that an open page costs little. */
const REUSE_FACTOR = 20;
const REUSED_ACCOUNTS_MAX = 256;
const INTERMEDIATE_TEXT =
  'This dataset is recomputable: it is an intermediate of a run that keeps only its marked outputs. It gets no copies, ' +
  'and is purged when the run has succeeded. Copy it to keep it.';
const LIST = new Intl.ListFormat('en-GB');

export interface UserDataLocationDescriberDeps {
  clock: Clock;
  identity: { name: string };
  /** Returns the network's name, or undefined on a standalone node. */
  networkName: () => string | undefined;
  isHome: (account: string) => boolean;
  isLocalOnly: (account: string) => boolean;
  isPaused: () => boolean;
  blobs: { has(blob: string): boolean };
  holders: ReplicaHolderList;
  replication: Pick<ReplicationDurabilityTracker, 'durability'>;
  secondHolder: Pick<WriteReplicationWaiter, 'isAvailable'>;
  risk: Pick<NodeRiskReporter, 'ofAccount' | 'ofFiles'>;
  status: Pick<NodeStatusReporter, 'datasets'>;
}

/** Numbers of datasets. */
export interface DatasetSafetyCounts {
  safe: number;
  atRisk: number;
  unavailable: number;
  lost: number;
}

export interface UserDataStatus {
  /** Plain text. */
  paragraphs: string[];
  /** Undefined on a standalone node, and without stored datasets. */
  counts?: DatasetSafetyCounts | undefined;
}

interface CopyTally extends DatasetSafetyCounts {
  fewest: number;
  most: number;
}

interface CopySummary {
  tally: CopyTally;
  opening: string;
  verb: 'is' | 'was';
}

export class UserDataLocationDescriber {
  private readonly tallies = new LruCache<string, { tally: Promise<CopyTally>; until: number }>(REUSED_ACCOUNTS_MAX);

  constructor(private readonly deps: UserDataLocationDescriberDeps) {}

  /**
   * Says where the user is, and how safe the user's data is. `view` is undefined for a caller without an account. The
   * home page is opened often, and does not refresh itself.
   */
  async status(view: AccountView | undefined, page: 'home' | 'status'): Promise<UserDataStatus> {
    const { identity, networkName, risk } = this.deps;
    const network = networkName();
    // The default name would only repeat the words that follow it.
    const node = identity.name === 'Galaxy node' ? 'a Galaxy node' : `${identity.name}, a Galaxy node`;
    if (network === undefined) {
      const copies = 'Your data has 1 copy, on this node. Ask its administrator whether there are backups.';
      return { paragraphs: [`You are at ${node} that is not part of a network.`, copies] };
    }
    const place = `You are at ${node} in the network "${network}".`;
    if (view === undefined) return { paragraphs: [place, 'Sign in to see how many copies your data has.'] };
    const summary = await (page === 'home' ? this.summariseSome(view) : this.summariseAll(view));
    const missing = risk.ofAccount(view.account, view).risk.findings.map(formatFinding);
    const { text, counts } = describeTally(summary, missing.length > 0);
    return { paragraphs: [place, ...missing, text, ...this.limits(view.account)], counts };
  }

  /** Whether some of the account's data is missing, or may turn out to be. */
  mayMissData(account: string): boolean {
    const { findings, isChecking } = this.deps.risk.ofAccount(account).risk;
    return findings.length > 0 || isChecking;
  }

  /** Describes where a dataset of this account is stored. */
  async storage(view: AccountView, dataset: DatasetRecord): Promise<{ name: string; description: string }> {
    const { identity, networkName } = this.deps;
    const network = networkName();
    const name = network === undefined ? identity.name : `${network} (network)`;
    return { name, description: await this.describe(view, dataset) };
  }

  private async describe(view: AccountView, dataset: DatasetRecord): Promise<string> {
    const { identity, networkName, isHome } = this.deps;
    if (!hasFiles(view, dataset)) return 'This dataset has no stored content.';
    if (isIntermediate(dataset)) return INTERMEDIATE_TEXT;
    const { missing } = this.deps.risk.ofFiles(getDatasetContent(view, dataset)?.files ?? []);
    if (missing !== undefined) return missing.text;
    if (networkName() === undefined) {
      return `This dataset has 1 copy, at ${identity.name}. This node is not part of a network.`;
    }
    const place = `You are at ${identity.name}.`;
    if (!isHome(view.account))
      return `${place} This dataset's copies are tracked by its owner's node, so they are not shown here.`;
    const { places, share, wanted } = await this.copiesOf(view, dataset);
    const count =
      places.length === 0
        ? 'No copy of this dataset is confirmed at the moment.'
        : `This dataset has ${copiesText(places.length)}, at ${LIST.format(places)}.`;
    if (share === 'safe') return `${place} ${count} It is safe if this node is lost.`;
    const risk = `It counts as at risk until it is stored, with its latest changes, in ${pluralise(wanted, 'other place')}.`;
    return [place, count, risk, ...this.limits(view.account)].join(' ');
  }

  private async summariseSome(view: AccountView): Promise<CopySummary> {
    const first = Iterator.from(listUnpurged(view, 'dataset'))
      .take(DATASETS_MAX + 1)
      .toArray();
    const isAll = first.length <= DATASETS_MAX;
    const latest = async () =>
      (await this.deps.status.datasets(view)).items.flatMap(({ id }) => view.get('dataset', id) ?? []);
    const subject = isAll ? 'your data' : 'the latest data in your current history';
    const tally = await this.tally(view, isAll ? first : await latest());
    return { tally, opening: `When this page was opened, ${subject} had`, verb: 'was' };
  }

  private async summariseAll(view: AccountView): Promise<CopySummary> {
    const { clock } = this.deps;
    const startedAt = clock.monotonic();
    let known = this.tallies.get(view.account);
    if (known === undefined || known.until <= startedAt) {
      const tally = this.tally(view, listUnpurged(view, 'dataset')).finally(() => {
        entry.until = startedAt + (clock.monotonic() - startedAt) * REUSE_FACTOR;
      });
      const entry = { tally, until: Number.POSITIVE_INFINITY };
      this.tallies.set(view.account, entry);
      known = entry;
    }
    return { tally: await known.tally, opening: 'Your data has', verb: 'is' };
  }

  private async tally(view: AccountView, datasets: Iterable<DatasetRecord>): Promise<CopyTally> {
    const tally = { safe: 0, atRisk: 0, unavailable: 0, lost: 0, fewest: Number.POSITIVE_INFINITY, most: 0 };
    const stored: DatasetRecord[] = [];
    await new EventLoopYielder('counting copies').each(datasets, (one) => {
      if (hasFiles(view, one) && !isIntermediate(one)) stored.push(one);
    });
    for (let start = 0; start < stored.length; start += DATASETS_MAX) {
      const batch = stored.slice(start, start + DATASETS_MAX);
      for (const { places, share } of await Promise.all(batch.map((one) => this.copiesOf(view, one)))) {
        tally[share] += 1;
        tally.fewest = Math.min(tally.fewest, places.length);
        tally.most = Math.max(tally.most, places.length);
      }
    }
    return tally;
  }

  /** Explains why the account's new data is replicated only partly or not at all. */
  private limits(account: string): string[] {
    const { isLocalOnly, isPaused, secondHolder } = this.deps;
    if (isLocalOnly(account)) return ['The account is local-only: its data is not copied outside its institution.'];
    if (isPaused()) return ['Copying is paused, so new work is on this node only.'];
    return secondHolder.isAvailable(account)
      ? []
      : ['No other node is accepting copies, so new work is on this node only.'];
  }

  /** Lists where a dataset is stored, excluding holders that have left or are not responding. */
  private async copiesOf(view: AccountView, dataset: DatasetRecord) {
    const { identity, blobs, replication } = this.deps;
    const { state, holders, copies } = await replication.durability(view, dataset);
    const { files = [], linked } = getDatasetContent(view, dataset) ?? {};
    const own = files.every(({ blob }) => blobs.has(blob)) ? [linked?.nodeName ?? identity.name] : [];
    const others = holders.filter(({ peer }) => {
      const holder = findHolder(this.deps.holders, peer);
      return holder?.serving && (holder.absence === undefined || holder.absence === 'away');
    });
    const atRisk = this.deps.risk.ofFiles(files).missing ? 'unavailable' : 'atRisk';
    const share: keyof DatasetSafetyCounts = state === 'safe' || state === 'lost' ? state : atRisk;
    return {
      places: [...own, ...others.map(({ name }) => name).sort()],
      share,
      wanted: copies,
    };
  }
}

/** `isPartial` says that data is missing. The tally cannot count the datasets whose records are missing too. */
function describeTally(
  { tally, opening, verb }: CopySummary,
  isPartial: boolean,
): { text: string; counts?: DatasetSafetyCounts } {
  const { fewest, most, ...counts } = tally;
  const total = counts.safe + counts.atRisk + counts.unavailable + counts.lost;
  if (total === 0) return { text: 'The details of each dataset show how many copies it has, and where.' };
  const copies = `${fewest < most ? `${fewest} to ` : ''}${copiesText(most)}`;
  if (isPartial && counts.safe === total)
    return { text: `${opening} ${copies} and ${verb} safe, except for what is named above.`, counts };
  const share = (label: string, count: number) =>
    count === 0 ? [] : [`${label}: ${count} of ${pluralise(total, 'dataset')}.`];
  const state =
    [
      ...share('Lost', counts.lost),
      ...share('Unavailable', counts.unavailable),
      ...share('At risk', counts.atRisk),
    ].join(' ') || `All of it ${verb} safe.`;
  return { text: `${opening} ${copies}. ${state}`, counts };
}

function hasFiles(view: AccountView, dataset: DatasetRecord): boolean {
  const content = dataset.purged ? undefined : getDatasetContent(view, dataset);
  return content !== undefined && (content.files.length > 0 || content.linked !== undefined);
}

function copiesText(count: number): string {
  return count === 1 ? '1 copy' : `${count} copies`;
}

/** Gathers what this node knows about data that is not safe, and has `assessRisk` judge it. */
import type { AccountView } from '../../protocol/account/records.js';
import type { BlobRef } from '../../protocol/blobs/blob.js';
import type { NodeRiskReport } from '../../protocol/calls/stop-report.js';
import { addAmounts, type DataAmount, hasData, subtractAmounts } from '../../protocol/risk/amount.js';
import { assessRisk, describeMissingFile, type RiskAssessment } from '../../protocol/risk/assessment.js';
import type { Holding } from '../../protocol/risk/holding.js';
import { describeAmount, describeWait } from '../../protocol/risk/wording.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeStrandedChanges } from '../network/homes/stranded-changes.js';
import type { NetworkDataReplicationClient } from '../network/network-client.js';
import type { MissingFileTracker } from '../network/replication/missing-files.js';
import type { MissingFileGroup } from '../network/replication/missing-tally.js';
import type { ReplicationDurabilityTracker, ReplicationStatus } from '../network/replication/replication.js';

const NAMED_DATASETS_MAX = 3;
const NAME_LENGTH_MAX = 60;

export interface NodeRiskReporterDeps {
  replication: Pick<ReplicationDurabilityTracker, 'shownStatus'>;
  /** Counts everything that exists only on this node. */
  countOnlyHere: () => DataAmount;
  missingFiles: Pick<MissingFileTracker, 'listMissing' | 'placeOf' | 'isSearching'>;
  isAlone: () => boolean;
  network: () => Pick<NetworkDataReplicationClient, 'fileCensus' | 'findMissingChanges'>;
  isStored: (blob: string) => boolean;
  clock: Pick<Clock, 'monotonic'>;
}

/** What a user cannot read at the moment. */
export interface AccountRisk extends RiskAssessment {
  /** Whether the node is still looking for the account's data, so that the findings may soon change. */
  isChecking: boolean;
}

/** The unavailable data of an account, in the form of the status's `waitingElsewhere`. */
export interface WaitingData {
  /** The name of the node that has the data. */
  name: string;
  changes: number;
  /** A readable summary, such as "2 datasets and 1 history". */
  what: string;
  /** What the data waits for, such as "Uppsala is back". */
  until: string;
}

export interface DatasetWhereabouts {
  /** Set if this node lacks a file of the dataset. */
  isElsewhere?: true;
  /** Set if no holder that responds has one of its files. `node` has it, or is null if none is known to. */
  missing?: { node: string | null; text: string };
}

export class NodeRiskReporter {
  /** Since when a pause has kept data from being copied. */
  private withheldSinceMs: number | undefined;

  constructor(private readonly deps: NodeRiskReporterDeps) {}

  /** Assesses all data that this node answers for. A standalone node has no copies to wait for, but can lose files. */
  assess(status = this.deps.replication.shownStatus()): RiskAssessment {
    const missing = this.deps.missingFiles.listMissing().map((group) => toHolding(group));
    if (this.deps.isAlone()) return assessRisk(missing, 'administrator');
    const { onlyCopy, localOnly, others } = this.split(status);
    return assessRisk(
      [
        { place: { is: 'up', node: 'this node' }, amount: onlyCopy, countedElsewhere: localOnly },
        { place: { is: 'several' }, amount: subtractAmounts(others, ...missing.map(({ amount }) => amount)) },
        ...missing,
      ],
      'administrator',
    );
  }

  /**
   * Returns the heartbeat's figures. So that the network's total counts each file once, a file belongs to its account's
   * home, unless the home knows of no copy: it then belongs to the node that last reported it.
   */
  reportToNetwork() {
    const status = this.deps.replication.shownStatus();
    const { onlyCopy, localOnly, others } = this.split(status);
    const { unlocated, movedOnlyHere, movedWithCopies } = this.deps.network().fileCensus.count();
    const lostFiles = this.deps.missingFiles.listMissing().filter(({ place }) => place.is === 'nowhere');
    const lost = addAmounts(...lostFiles.map((group) => toHolding(group).amount));
    // Both count files that are not here, and mostly the same ones.
    const absent = lost.objects > unlocated.objects ? lost : unlocated;
    const risk: NodeRiskReport = {
      onlyCopy,
      fewCopies: subtractAmounts(others, absent, movedWithCopies),
      countedElsewhere: addAmounts(localOnly, movedOnlyHere),
      ...(hasData(lost) && { lost }),
    };
    const { changes, objects, bytes } = addAmounts(subtractAmounts(onlyCopy, risk.countedElsewhere), risk.fewCopies);
    const now = this.deps.clock.monotonic();
    this.withheldSinceMs = status.paused && hasData({ changes, objects }) ? (this.withheldSinceMs ?? now) : undefined;
    const withheldMs = this.withheldSinceMs === undefined ? undefined : Math.round(now - this.withheldSinceMs);
    return {
      risk,
      atRiskBytes: bytes,
      withheldAgeMs: withheldMs === undefined ? undefined : Math.max(withheldMs, status.atRisk.oldestAgeMs),
      localOnlyBytes: status.localOnly?.bytes,
    };
  }

  /** Assesses the account's data that is not at hand. With `view`, the findings name its datasets. */
  ofAccount(account: string, view?: AccountView): { risk: AccountRisk; waiting: WaitingData[] } {
    const { missingFiles, network } = this.deps;
    const { changes, isChecking } = network().findMissingChanges(account);
    const holdings = mergeByPlace([
      ...changes.map((one) => ({
        place: one.place,
        amount: { changes: one.changes },
        what: describeStrandedChanges(one),
      })),
      ...missingFiles.listMissing(account).map((group) => toHolding(group, view)),
    ]);
    const waiting = holdings.flatMap(({ place, amount, what = describeAmount(amount) }) =>
      'node' in place && place.is !== 'revoked'
        ? { name: place.node, changes: amount.changes ?? 0, what, until: describeWait(place) }
        : [],
    );
    const isLocating = network().fileCensus.isLocating || missingFiles.isSearching;
    return { risk: { ...assessRisk(holdings, 'user'), isChecking: isChecking || isLocating }, waiting };
  }

  ofFiles(files: readonly BlobRef[]): DatasetWhereabouts {
    const absent = files.filter(({ blob, size }) => size > 0 && !this.deps.isStored(blob));
    if (absent.length === 0) return {};
    const places = absent.flatMap(({ blob }) => this.deps.missingFiles.placeOf(blob) ?? []);
    const place = places.find(({ is }) => is === 'nowhere') ?? places[0];
    if (place === undefined) return { isElsewhere: true };
    return {
      isElsewhere: true,
      missing: { node: place.is === 'down' ? place.node : null, text: describeMissingFile(place) },
    };
  }

  /** Splits the data that is not safe into what only this node has, and the rest. `localOnly` is part of `onlyCopy`. */
  private split({ atRisk, logAtRisk, localOnly: local }: ReplicationStatus) {
    const onlyCopy = this.deps.countOnlyHere();
    // With further nodes in the institution, local-only data is counted as such only once they have it.
    const localOnly = local?.nodes === 1 ? { changes: local.accounts, objects: local.blobs, bytes: local.bytes } : {};
    // The status counts uploads and job results as files.
    const all = {
      changes: logAtRisk,
      objects: atRisk.blobs - onlyCopy.uploads - onlyCopy.outcomes,
      bytes: atRisk.bytes,
    };
    return { onlyCopy, localOnly, others: subtractAmounts(all, subtractAmounts(onlyCopy, localOnly)) };
  }
}

function toHolding({ place, files, bytes }: MissingFileGroup, view?: AccountView): Holding {
  const amount = { objects: files.size, bytes };
  if (view === undefined) return { place, amount };
  const ids = new Set<string>();
  for (const { uses } of files) {
    for (const id of uses.find(({ account }) => account === view.account)?.datasets ?? []) ids.add(id);
    if (ids.size > NAMED_DATASETS_MAX) break;
  }
  const names = [...ids].flatMap((id) => view.get('dataset', id)?.name ?? []);
  if (names.length === 0) return { place, amount };
  const named = names.slice(0, NAMED_DATASETS_MAX).map((name) => `"${shorten(name)}"`);
  const more = names.length > named.length ? ' and more' : '';
  return { place, amount, what: `${named.join(', ')}${more} (${describeAmount(amount)})` };
}

function shorten(name: string): string {
  return name.length > NAME_LENGTH_MAX ? `${name.slice(0, NAME_LENGTH_MAX).toWellFormed()}…` : name;
}

/** Joins the changes and the files that are at the same node. */
function mergeByPlace(holdings: readonly Holding[]): Holding[] {
  return [...Map.groupBy(holdings, ({ place }) => JSON.stringify(place)).values()].map((same) => ({
    place: (same[0] as Holding).place,
    amount: addAmounts(...same.map(({ amount }) => amount)),
    what: same.map(({ amount, what }) => what ?? describeAmount(amount)).join('; '),
  }));
}

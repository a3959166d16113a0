/**
 * Implements `drain --dry-run`: reports what a drain would hand over and whether it could complete. Changes nothing.
 */

import { DRAIN_INVENTORY_ITEMS_MAX, type DrainTerms } from '../../../protocol/calls/handover.js';
import { batchBlobs } from '../../../protocol/deletion/deletion.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { formatBytes, formatDuration, pluralise } from '../../../protocol/runtime/text/amounts.js';
import {
  canAskHolder,
  excludeHolders,
  isHolderReachable,
  listServingHolders,
  type ReplicaHolderList,
} from '../replication/holders.js';
import { getConfirmedFailureDomains, type ReplicationLedger } from '../replication/ledger.js';
import { formatUnreplicatedBundles, type UnreplicatedToolOrDataBundle } from './bundles.js';
import { type CheckedBlobSource, listCheckedBlobs } from './checked-blobs.js';
import { createCopyDemandLookup } from './copy-demand.js';
import {
  describeReplicationLimits,
  type EffectiveReplicationLimits,
  estimateReplicationTime,
  type ReplicationTimeEstimate,
} from './estimate.js';
import { type DrainLeftover, formatDrainLeftovers } from './leftovers/leftovers.js';
import type { LinkedInPlaceFilesSummary } from './linked-files.js';
import { type DrainPlacementRules, explainUnreachableHolders, findDrainPlacementBlockers } from './restrictions.js';
import { type DrainTransferControl, formatBoundImports, formatBoundTransfers } from './transfers.js';
import { type DrainToolCoverageGaps, formatDrainToolCoverageGaps } from './unserved.js';

export interface BlobCountAndSize {
  blobs: number;
  bytes: number;
}

export interface DrainDryRunReport {
  /** Whether a drain started now could complete. */
  possible: boolean;
  /** The obstacles to a drain, and other warnings for the operator. */
  reasons: string[];
  /** The reasons without the notes on versions, volunteers and downloads. Absent if there are no such notes. */
  blockers?: string[];
  /** The owners and sources of the imports of histories that another node may be unable to continue. */
  boundImports?: string;
  accounts: { home: number; held: number };
  total: BlobCountAndSize;
  /** The blobs that no other serving holder has, according to the ledger. */
  unique: BlobCountAndSize;
  /** The blobs that have too few copies in the ledger, which the drain would replicate. */
  lacking: BlobCountAndSize;
  /**
   * The blobs that the ledger does not track: held for other nodes, or unreferenced. The drain itself looks for their
   * copies.
   */
  unknown: BlobCountAndSize;
  jobs: { running: number; queued: number };
  /** The files that datasets link to in place on this machine, which are never copied to other nodes. */
  staying: LinkedInPlaceFilesSummary;
  /** The tools, genomes and users that no other node can serve. Null if the coordinator could not be queried. */
  unserved?: DrainToolCoverageGaps | null | undefined;
  copies: number;
  domains: number;
  bytesPerSecond: number | null;
  estimateMs: number | null;
  /** The details behind `bytesPerSecond` and `estimateMs`. */
  estimate?: ReplicationTimeEstimate;
  /** The owners and sources of the downloads that another node may be unable to continue. */
  boundTransfers?: string;
  /** The holders whose copies the figures still count, although some may be lost. */
  doubted?: string[];
  /** The bundles that no serving member has. */
  bundles?: UnreplicatedToolOrDataBundle[];
  /** What would become unreachable. */
  leftovers?: DrainLeftover[];
}

export interface DrainDryRunDeps {
  log: Pick<AccountLog, 'accounts'>;
  leases: AccountLogWriteLeaseSource;
  blobs: CheckedBlobSource;
  ledger: Pick<ReplicationLedger, 'find' | 'blob'>;
  holders: ReplicaHolderList;
  blobRules: DrainPlacementRules;
  jobs: {
    counts(): { queued: number; running: number };
    transfers: Pick<DrainTransferControl, 'describe' | 'describeBoundImports'>;
  };
  staying: (signal?: AbortSignal) => Promise<LinkedInPlaceFilesSummary>;
  /** Names the holders that have lost files, and have not been checked since. */
  listDoubtedHolders: (signal?: AbortSignal) => Promise<string[]>;
  nameAccount: (account: string) => Promise<string>;
  /** Lists what the operator should know, although it does not prevent a drain. */
  listWarnings: () => string[];
  /** Returns the required copies and the available failure domains, or undefined if the coordinator is unreachable. */
  terms: () => Promise<DrainTerms | undefined>;
  /** Returns the replication rate measured since startup, if any. */
  bytesPerSecond: () => number | undefined;
}

export interface DrainDryRunOptions {
  acceptCopies: number | undefined;
  copies: number;
  limits?: EffectiveReplicationLimits;
  deadlineMs?: number;
}

export async function buildDrainDryRunReport(
  deps: DrainDryRunDeps,
  { acceptCopies, copies: known, limits = { at: 0, isLifted: true }, deadlineMs }: DrainDryRunOptions,
  signal?: AbortSignal,
): Promise<DrainDryRunReport> {
  const { ledger } = deps;
  const terms = await deps.terms();
  const wanted = terms?.copies ?? known;
  const copies = Math.min(acceptCopies ?? wanted, wanted);
  const doubted = await deps.listDoubtedHolders(signal);
  const demandOf = createCopyDemandLookup(deps.holders, copies);
  // The coordinator counts the holders that it can reach, but this node has to send them the data.
  const reachable = excludeHolders(deps.holders, (holder) => !isHolderReachable(holder));
  const serving = listServingHolders(reachable);
  const domains = Math.min(terms?.domains ?? Infinity, new Set(serving.map((holder) => holder.domain)).size);
  const accounts = { home: 0, held: 0 };
  for await (const account of deps.log.accounts()) {
    if (deps.leases.current(account) === undefined) accounts.held += 1;
    else accounts.home += 1;
  }
  const [total, unique, lacking, unknown] = [emptyTotals(), emptyTotals(), emptyTotals(), emptyTotals()];
  let toSend = 0;
  for await (const { size, tracked, rule } of listTrackedBlobs(deps, ledger)) {
    signal?.throwIfAborted();
    add(total, size);
    if (tracked === undefined) {
      add(unknown, size);
      continue;
    }
    const { required, domainOf } = demandOf(rule);
    const found = getConfirmedFailureDomains(tracked, domainOf).size;
    if (found === 0) add(unique, size);
    if (found < required) add(lacking, size);
    toSend += size * Math.max(0, required - found);
  }
  const time = estimateReplicationTime(
    { first: unique.bytes, further: toSend - unique.bytes },
    deps.bytesPerSecond(),
    limits,
  );
  const { queued, running } = deps.jobs.counts();
  const reasons: string[] = [];
  if (domains < copies) {
    reasons.push(
      `${pluralise(domains, 'other institution or repository', 'other institutions or repositories')} ${domains === 1 ? 'is' : 'are'} available to hold copies, but the drain needs ${copies}`,
    );
  }
  const unreachable = explainUnreachableHolders(deps.holders);
  if (unreachable !== undefined) reasons.push(`this node has ${unreachable}`);
  if (terms === undefined) reasons.push('the coordinator cannot be reached now; a drain would wait for it');
  const withSpace = new Set(
    serving.filter(({ freeBytes }) => freeBytes >= lacking.bytes).map((holder) => holder.domain),
  );
  if (domains >= copies && withSpace.size < copies) {
    reasons.push(
      `only ${withSpace.size} of ${domains} institutions and repositories have free space for the ${formatBytes(lacking.bytes)} to copy; a drain may take longer or stall`,
    );
  }
  const isHome = (account: string) => deps.leases.current(account) !== undefined;
  const obstacles = await findDrainPlacementBlockers(
    { ...deps, holders: reachable },
    { all: deps.log.accounts(), isHome },
    copies,
  );
  const notes = [...deps.listWarnings()];
  const boundTransfers = await deps.jobs.transfers.describe('bound');
  if (boundTransfers !== '') notes.push(formatBoundTransfers(boundTransfers));
  const boundImports = await deps.jobs.transfers.describeBoundImports();
  if (boundImports !== '') notes.push(formatBoundImports(boundImports));
  reasons.push(...obstacles, ...notes);
  if (doubted.length > 0) reasons.push(describeDoubtedHolders(doubted));
  const needsHome = accounts.home > 0 && !deps.holders.list().some((one) => one.kind === 'node' && canAskHolder(one));
  if (needsHome) reasons.push("no other node is available as the new home of this node's accounts");
  const itemsMax = terms?.itemsMax ?? DRAIN_INVENTORY_ITEMS_MAX;
  const isTooMuch = accounts.home + accounts.held + total.blobs > itemsMax;
  if (isTooMuch) {
    reasons.push(
      `this node has more than ${itemsMax} objects and accounts, the most that the coordinator can verify in one drain`,
    );
  }
  if (deadlineMs !== undefined && (time.ms ?? time.waitMs) > deadlineMs) {
    reasons.push(`copying may exceed the deadline of ${formatDuration(deadlineMs)} (drain.deadlineMinutes)`);
  }
  return {
    possible: domains >= copies && obstacles.length === 0 && !needsHome && !isTooMuch && terms !== undefined,
    reasons,
    ...(notes.length > 0 && { blockers: reasons.filter((reason) => !notes.includes(reason)) }),
    accounts,
    total,
    unique,
    lacking,
    unknown,
    jobs: { running, queued },
    staying: await deps.staying(signal),
    copies,
    domains,
    bytesPerSecond: time.bytesPerSecond,
    estimateMs: time.ms,
    estimate: time,
    ...(doubted.length > 0 && { doubted }),
    ...(boundTransfers !== '' && { boundTransfers }),
    ...(boundImports !== '' && { boundImports }),
  };
}

async function* listTrackedBlobs({ blobs, blobRules }: DrainDryRunDeps, ledger: Pick<ReplicationLedger, 'find'>) {
  for await (const batch of batchBlobs(listCheckedBlobs(blobs))) {
    const tracked = await ledger.find(batch.map(({ blob }) => blob));
    const rules = await blobRules.of([...tracked.keys()]);
    for (const { blob, size } of batch) yield { size, tracked: tracked.get(blob), rule: rules.get(blob) };
  }
}

export function describeDoubtedHolders(names: readonly string[]): string {
  return `the copies at ${names.join(', ')} are still being checked, because files were lost there`;
}

export function formatDrainDryRunReport(plan: DrainDryRunReport): string[] {
  const amount = ({ blobs, bytes }: BlobCountAndSize) => `${pluralise(blobs, 'object')}, ${formatBytes(bytes)}`;
  const { accounts, total, unique, lacking, unknown, jobs, copies, domains, bytesPerSecond, estimateMs } = plan;
  const lines = [
    `Accounts hosted on this node: ${accounts.home} (and copies of ${pluralise(accounts.held, 'other account')})`,
    `Data: ${amount(total)}`,
    `  only on this node: ${amount(unique)}`,
    `  to copy: ${amount(lacking)}`,
    ...(unknown.blobs > 0 ? [`  held for other nodes (copies are checked during the drain): ${amount(unknown)}`] : []),
    `Jobs: ${jobs.running} running, ${jobs.queued} waiting`,
    `Copies required: ${copies}; other institutions and repositories available: ${domains}`,
  ];
  if (plan.unserved !== undefined) lines.push(...formatDrainToolCoverageGaps(plan.unserved));
  lines.push(...formatUnreplicatedBundles(plan.bundles ?? [], 'before'));
  if (estimateMs === 0) lines.push('Nothing has to be copied: a drain takes as long as its running jobs.');
  else if (estimateMs !== null && bytesPerSecond !== null) {
    const basis =
      plan.estimate?.basis === 'cap'
        ? 'if the connection reaches the bandwidth limit'
        : `at the measured rate of ${formatBytes(bytesPerSecond)}/s`;
    lines.push(`Copying takes about ${formatDuration(estimateMs)}, ${basis}.`);
  } else lines.push('The copying time is unknown, because no transfer rate has been measured since startup.');
  if (plan.estimate) lines.push(...describeReplicationLimits(plan.estimate));
  if (unknown.blobs > 0)
    lines.push(
      'The drain takes longer if the data held for other nodes also needs copies. A dry run does not check this.',
    );
  for (const reason of plan.reasons) lines.push(`Note: ${reason}.`);
  lines.push(...formatDrainLeftovers(plan.leftovers ?? []));
  lines.push(plan.possible ? 'A drain can begin now.' : 'A drain cannot complete at the moment.');
  return lines;
}

function emptyTotals(): BlobCountAndSize {
  return { blobs: 0, bytes: 0 };
}

function add(amount: BlobCountAndSize, size: number): void {
  amount.blobs += 1;
  amount.bytes += size;
}

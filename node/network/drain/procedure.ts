/**
 * Builds the ordered steps of a drain from a member's services. The order matters: accounts move before jobs are
 * awaited, because outcomes go to the new homes; all writers finish before the freeze; and the inventory is taken after
 * the freeze.
 */

import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { AccountLogSealControl } from '../homes/hand-over.js';
import { type BlobTransferChannel, excludeOfflineHolders, type ReplicaHolderList } from '../replication/holders.js';
import type { ReplicationLedger } from '../replication/ledger.js';
import type { ReplicationBandwidthLimits } from '../replication/rate-limiter.js';
import { AccountsDrainStep, type AccountsDrainStepDeps } from './accounts.js';
import { NotifyCoordinatorDrainStep } from './announce.js';
import { type ToolAndDataBundleDrainDeps, ToolAndDataBundleDrainStep } from './bundles.js';
import { type DrainReplicationControl, ReplicateAllDataDrainStep } from './data.js';
import { StopWritesDrainStep } from './freeze.js';
import type { DrainIncomingDataGate } from './gate.js';
import type { CoordinatorDrainApi } from './handover.js';
import { SendInventoryDrainStep } from './inventory.js';
import { JobsDrainStep } from './jobs.js';
import { DrainLeftoverGuard } from './leftovers/guard.js';
import { type DrainLeftoverFinder, type DrainLeftoverFinders, formatDrainLeftovers } from './leftovers/leftovers.js';
import type { LinkedInPlaceFilesSummary } from './linked-files.js';
import { buildDrainDryRunReport, type DrainDryRunReport } from './plan.js';
import { formatDrainReceiptSummary, ObtainReceiptDrainStep, verifyOwnDrainReceipt } from './receipt.js';
import type { DrainPlacementRules } from './restrictions.js';
import type { NodeDrainStep } from './step.js';
import {
  AwaitUserUploadsDrainStep,
  type DrainJobControl,
  type DrainUploadControl,
  type PendingReferenceDataDigestCount,
} from './uploads.js';

export interface DrainProcedureDeps {
  handover: CoordinatorDrainApi;
  bundles: ToolAndDataBundleDrainDeps;
  references: PendingReferenceDataDigestCount;
  gate: DrainIncomingDataGate;
  uploads: DrainUploadControl;
  jobs: DrainJobControl & AccountsDrainStepDeps['jobs'] & { counts(): { queued: number; running: number } };
  homes: AccountLogSealControl;
  log: Pick<AccountLog, 'accounts' | 'vector'>;
  leases: AccountLogWriteLeaseSource & { accounts(): string[] };
  /** Lists the accounts that the directory assigns to this node. */
  assigned: () => AsyncIterable<string>;
  closeGuests: (signal: AbortSignal) => Promise<void>;
  blobs: Pick<BlobStore, 'list' | 'has' | 'damaged' | 'listDamaged' | 'listRecorded'>;
  ledger: DataDepsLedger;
  lane: Pick<BlobTransferChannel, 'have'>;
  offerAccount: (peer: string, account: string, signal: AbortSignal) => Promise<unknown>;
  holders: ReplicaHolderList;
  blobRules: DrainPlacementRules;
  /** Names the holders that have lost files, and have not been checked since. */
  listDoubtedHolders: (signal?: AbortSignal) => Promise<string[]>;
  leftovers: DrainLeftoverFinders;
  /** Throws if the node must not begin a drain, whatever the operator accepts. */
  assertMayBegin: () => Promise<void>;
  nameAccount: AccountsDrainStepDeps['nameAccount'];
  /** Lists what the operator should know, although it makes nothing unreachable. */
  listWarnings: () => string[];
  /** Lists this node's linked files, which are never copied to other nodes. */
  staying: (signal?: AbortSignal) => Promise<LinkedInPlaceFilesSummary>;
  unserved: DrainProcedure['unserved'];
  copies: DrainReplicationControl & { bytesPerSecond(): number | undefined };
  clock: Clock;
  logger: Logger;
}

type DataDepsLedger = Pick<ReplicationLedger, 'track' | 'blob' | 'find' | 'confirmBlobs' | 'lapse' | 'onChange'>;

export interface DrainProcedureOptions {
  /** This node's PeerId. `coordinator` is a PeerId too. */
  node: string;
  coordinator: string;
  /** The node's boot number, which increases at every start. */
  boot: number;
  copies: number;
  limits: ReplicationBandwidthLimits;
  /** Time limit of the whole drain. Steps that wait for users or jobs get a fraction of it. */
  deadlineMs: number;
}

/** The steps and operations that a member node provides for running its drain. */
export interface DrainProcedure {
  readonly steps: readonly NodeDrainStep[];
  readonly bundles: Pick<ToolAndDataBundleDrainStep, 'preview' | 'notTaken'>;
  readonly leftovers: Pick<DrainLeftoverGuard, 'review'>;
  assertMayBegin(): Promise<void>;
  cancel(signal: AbortSignal): Promise<void>;
  plan(copies: number | undefined, signal?: AbortSignal, now?: boolean): Promise<DrainDryRunReport>;
  readonly unserved: (signal?: AbortSignal) => Promise<DrainDryRunReport['unserved']>;
  /** Returns a readable summary of a receipt, with the leftovers that remain. */
  explain(receipt: string, names: 'with names' | 'without names'): string[];
}

const UPLOADS_MS = 10 * 60_000;
const JOBS_MS = 60 * 60_000;
const REQUIREMENTS_TIMEOUT_MS = 10_000;

export function createDrainProcedure(deps: DrainProcedureDeps, options: DrainProcedureOptions): DrainProcedure {
  const { handover, gate, uploads, jobs, homes, log, leases, blobs, clock, logger } = deps;
  const { node, coordinator, boot } = options;
  const holders = excludeOfflineHolders(deps.holders);
  const data = new ReplicateAllDataDrainStep({ ...deps, holders }, options);
  const inventory = new SendInventoryDrainStep({ log, blobs, handover, blobRules: deps.blobRules });
  const times = {
    get bundlesMs() {
      return options.deadlineMs / 4;
    },
    get uploadsMs() {
      return Math.min(UPLOADS_MS, options.deadlineMs / 4);
    },
    get jobsMs() {
      return Math.min(JOBS_MS, options.deadlineMs / 2);
    },
    get logCopiesMs() {
      return options.deadlineMs / 8;
    },
  };
  const bundles = new ToolAndDataBundleDrainStep({ ...deps.bundles, clock, logger }, times);
  const leftovers = new DrainLeftoverGuard({
    ...deps.leftovers,
    'needed-tools': deferUntilBundlesOffered(deps.leftovers['needed-tools'], bundles),
  });
  const accounts = new AccountsDrainStep({ ...deps, leftovers }, times);
  const steps: NodeDrainStep[] = [
    new NotifyCoordinatorDrainStep({ handover, gate, copying: data }),
    bundles,
    new AwaitUserUploadsDrainStep({ uploads, jobs, references: deps.references, clock }, times),
    accounts,
    new JobsDrainStep({ uploads, jobs, leftovers, clock }, times),
    new StopWritesDrainStep({ gate, accounts, homes, jobs, writable: () => writableAccounts(log, leases) }),
    data,
    inventory,
    new ObtainReceiptDrainStep({
      handover,
      inventory,
      data,
      leftovers,
      check: (receipt, root) => verifyOwnDrainReceipt(receipt, { coordinator, node, root, boot }),
      clock,
    }),
  ];
  return {
    steps,
    unserved: deps.unserved,
    bundles,
    leftovers,
    assertMayBegin: deps.assertMayBegin,
    cancel: (signal) => handover.cancel(signal),
    plan: (accept, signal, now = false) =>
      buildDrainDryRunReport(
        {
          log,
          leases,
          blobs,
          ledger: deps.ledger,
          holders,
          jobs,
          staying: deps.staying,
          listDoubtedHolders: deps.listDoubtedHolders,
          listWarnings: deps.listWarnings,
          nameAccount: deps.nameAccount,
          blobRules: deps.blobRules,
          terms: () =>
            runWithTimeout(clock, REQUIREMENTS_TIMEOUT_MS, signal, (limit) => fetchRequirements(handover, limit)),
          bytesPerSecond: () => deps.copies.bytesPerSecond(),
        },
        {
          acceptCopies: accept,
          copies: options.copies,
          deadlineMs: options.deadlineMs,
          limits: { ...options.limits, at: clock.now(), isLifted: now || data.isUrgent },
        },
        signal,
      ),
    explain: (receipt, names) => {
      const summary = formatDrainReceiptSummary(
        verifyOwnDrainReceipt(receipt, { coordinator, node, root: inventory.root, boot }),
      );
      const notes = deps.listWarnings().map((warning) => `Note: ${warning}.`);
      const accepted =
        names === 'with names'
          ? formatDrainLeftovers(leftovers.latest)
          : leftovers.latest.map(({ name, count }) => `Accepted: ${name} (${count}).`);
      return [...summary, ...accepted, ...notes];
    },
  };
}

/** Lets a drain begin although tools are missing elsewhere, if a member will install bundles that may have them. */
function deferUntilBundlesOffered(find: DrainLeftoverFinder, bundles: DrainProcedure['bundles']): DrainLeftoverFinder {
  return async function* (search) {
    const items = await Array.fromAsync(find(search));
    const mayDefer = items.length > 0 && !search.isStarted && !search.isAccepting;
    if (!mayDefer || (await bundles.preview(search.signal)).every(({ wantedBy }) => wantedBy.length === 0))
      yield* items;
  };
}

/** Fetches the coordinator's requirements for a drain, or returns undefined if the coordinator is unreachable. */
async function fetchRequirements(handover: Pick<CoordinatorDrainApi, 'terms'>, signal: AbortSignal) {
  try {
    return await handover.terms(signal);
  } catch (error) {
    if (isDomainError(error, 'drain/away')) return undefined;
    throw error;
  }
}

async function* writableAccounts(
  log: Pick<AccountLog, 'accounts'>,
  leases: AccountLogWriteLeaseSource,
): AsyncGenerator<string> {
  for await (const account of log.accounts()) if (leases.current(account) !== undefined) yield account;
}

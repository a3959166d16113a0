/**
 * Builds the ordered steps of a drain from a member's services. The order matters: accounts move before jobs are
 * awaited, because outcomes go to the new homes; all writers finish before the freeze; and the inventory is taken after
 * the freeze.
 */
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import type { BlobRules } from '../../../protocol/placement/blob-rules.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import type { LeavingHomes } from '../homes/hand-over.js';
import type { CopyLimits } from '../replication/allowance.js';
import { type BlobLane, type Holders, withoutAway } from '../replication/holders.js';
import type { Ledger } from '../replication/ledger.js';
import { AccountsStep } from './accounts.js';
import { AnnounceStep } from './announce.js';
import { BundlesStep, type LeavingBundles } from './bundles.js';
import { DataStep, type LeavingCopies } from './data.js';
import { FreezeStep } from './freeze.js';
import type { DrainGate } from './gate.js';
import type { Handover } from './handover.js';
import { InventoryStep } from './inventory.js';
import { JobsStep } from './jobs.js';
import type { Drainable } from './part.js';
import { type DrainPlan, planDrain } from './plan.js';
import { ReceiptStep, readReceipt, receiptText } from './receipt.js';
import { type Staying, stayingText } from './staying.js';
import { type LeavingJobs, type LeavingReferences, type LeavingUploads, UploadsStep } from './uploads.js';

export interface LeavingDeps {
  handover: Handover;
  bundles?: LeavingBundles | undefined;
  references?: LeavingReferences;
  gate: DrainGate;
  uploads: LeavingUploads;
  jobs: LeavingJobs & { counts(): { queued: number; running: number } };
  homes: LeavingHomes;
  log: Pick<AccountLog, 'accounts' | 'vector'>;
  leases: LeaseSource & { accounts(): string[] };
  /** Lists the accounts that the directory assigns to this node. */
  assigned: () => AsyncIterable<string>;
  closeGuests?: (signal: AbortSignal) => Promise<void>;
  blobs: Pick<BlobStore, 'list' | 'has' | 'damaged'>;
  ledger: DataDepsLedger;
  lane: Pick<BlobLane, 'have'>;
  offerAccount: (peer: string, account: string, signal: AbortSignal) => Promise<unknown>;
  holders: Holders;
  blobRules?: BlobRules;
  /** Lists this node's linked files, which are never copied to other nodes. */
  staying: (signal?: AbortSignal) => Promise<Staying>;
  unserved?: Leaving['unserved'];
  copies: LeavingCopies & { bytesPerSecond(): number | undefined };
  clock: Clock;
  logger: Logger;
}

type DataDepsLedger = Pick<Ledger, 'track' | 'blob' | 'find' | 'confirmBlobs' | 'lapse' | 'onChange'>;

export interface LeavingOptions {
  /** This node's PeerId. `coordinator` is a PeerId too. */
  node: string;
  coordinator: string;
  /** The node's boot number, which increases at every start. */
  boot: number;
  copies: number;
  limits?: CopyLimits;
  /** Time limit of the whole drain. Steps that wait for users or jobs get a fraction of it. */
  deadlineMs: number;
}

/** The steps and operations that `Drain` needs from a member node. */
export interface Leaving {
  readonly steps: readonly Drainable[];
  readonly bundles?: Pick<BundlesStep, 'preview' | 'notTaken'> | undefined;
  cancel(signal: AbortSignal): Promise<void>;
  plan(copies: number | undefined, signal?: AbortSignal, now?: boolean): Promise<DrainPlan>;
  readonly unserved?: ((signal?: AbortSignal) => Promise<DrainPlan['unserved']>) | undefined;
  /** Returns a readable summary of a receipt, with notes on the files and accounts that were not handed over. */
  explain(receipt: string): Promise<string[]>;
}

const UPLOADS_MS = 10 * 60_000;
const JOBS_MS = 60 * 60_000;
const REQUIREMENTS_TIMEOUT_MS = 10_000;

export function createLeaving(deps: LeavingDeps, options: LeavingOptions): Leaving {
  const { handover, gate, uploads, jobs, homes, log, leases, blobs, clock, logger } = deps;
  const { node, coordinator, boot } = options;
  const holders = withoutAway(deps.holders);
  const data = new DataStep({ ...deps, holders }, options);
  const accounts = new AccountsStep(deps);
  const inventory = new InventoryStep({ log, blobs, handover, blobRules: deps.blobRules });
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
  };
  const bundles = deps.bundles && new BundlesStep({ ...deps.bundles, clock, logger }, times);
  const steps: Drainable[] = [
    new AnnounceStep({ handover, gate, copying: data }),
    ...(bundles ? [bundles] : []),
    new UploadsStep({ uploads, jobs, references: deps.references, clock }, times),
    accounts,
    new JobsStep({ uploads, jobs, clock }, times),
    new FreezeStep({ gate, accounts, homes, jobs, writable: () => writableAccounts(log, leases) }),
    data,
    inventory,
    new ReceiptStep({
      handover,
      inventory,
      data,
      check: (receipt, root) => readReceipt(receipt, { coordinator, node, root, boot }),
      clock,
    }),
  ];
  return {
    steps,
    unserved: deps.unserved,
    bundles,
    cancel: (signal) => handover.cancel(signal),
    plan: (accept, signal, now = false) =>
      planDrain(
        {
          log,
          leases,
          blobs,
          ledger: deps.ledger,
          holders,
          jobs,
          staying: deps.staying,
          blobRules: deps.blobRules,
          terms: () => within(clock, REQUIREMENTS_TIMEOUT_MS, signal, (limit) => fetchRequirements(handover, limit)),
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
    explain: async (receipt) => {
      const summary = receiptText(readReceipt(receipt, { coordinator, node, root: inventory.root, boot }));
      const lines = [...summary, ...stayingText(await deps.staying())];
      const local = accounts.local();
      if (local.length === 0) return lines;
      logger.warn({ accounts: local.slice(0, 100) }, 'accounts that are not in the directory have no new home');
      return [
        ...lines,
        `${local.length} local account(s) could not move to another node, because another account in the network has the same e-mail address. Other nodes hold their data, but nobody can sign in to them until this node is back.`,
      ];
    },
  };
}

/** Fetches the coordinator's requirements for a drain, or returns undefined if the coordinator is unreachable. */
async function fetchRequirements(handover: Pick<Handover, 'terms'>, signal: AbortSignal) {
  try {
    return await handover.terms(signal);
  } catch (error) {
    if (isDomainError(error, 'drain/away')) return undefined;
    throw error;
  }
}

async function* writableAccounts(log: Pick<AccountLog, 'accounts'>, leases: LeaseSource): AsyncGenerator<string> {
  for await (const account of log.accounts()) if (leases.current(account) !== undefined) yield account;
}

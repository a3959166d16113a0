/**
 * Updates the tool and reference data digests of unfinished jobs and invocations from the node that accepted them. That
 * node may finish hashing reference data after the account has moved, or its administrator may repair a tool. With the
 * old digest, no other node could run the work, and it would be stranded when that node drains.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import {
  getInvocationRequirements,
  getJobRunRequirements,
  getRequirementOriginNodeHash,
  getToolOrDataRequirementKey,
  type ToolOrDataRequirement,
} from '../../../protocol/account/needs.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { TOOLS_AND_REFERENCES_PER_RPC_MAX } from '../../../protocol/calls/catalog.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { ToolAndDataRequirementChecker } from '../../toolbox/capabilities.js';
import type { PendingToolAndDataNeedsTracker } from './open-needs.js';

export interface JobToolAndDataDigestUpdaterDeps {
  log: Pick<AccountLog, 'append'>;
  capabilities: Pick<ToolAndDataRequirementChecker, 'has' | 'newerDigest'>;
  /** The unfinished jobs and invocations of each account whose home is this node. */
  open: ReadonlyMap<string, Pick<PendingToolAndDataNeedsTracker, 'ids' | 'changeable'>>;
  /**
   * Queries a node, given by its short PeerId hash, for a newer digest of each tool or reference data requirement.
   * Returns an empty list if it does not respond.
   */
  ask(node: string, needs: ToolOrDataRequirement[], signal: AbortSignal): Promise<(string | null)[]>;
  clock: Clock;
  logger: Logger;
}

/**
 * Replacement digests for tools and reference data, keyed by the `getToolOrDataRequirementKey` of the outdated
 * requirement.
 */
type NewDigests = ReadonlyMap<string, string>;

const ROUND_MS = 2000;
const BATCH_ENTRIES = 200;

export class JobToolAndDataDigestUpdater implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;

  constructor(private readonly deps: JobToolAndDataDigestUpdaterDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { open, clock } = this.deps;
    let isIdle = false;
    this.background.repeat('update the digests of unfinished work', {
      clock,
      wakeup: this.wakeup,
      retryMs: ROUND_MS,
      pass: async (signal) => {
        // Wake-ups follow every read of unfinished work, so collect them before scanning all accounts.
        if (isIdle) await sleep(clock, ROUND_MS, signal);
        const needs = [...open.values()].flatMap((work) => work.changeable());
        isIdle = needs.length === 0;
        if (isIdle) return 'idle';
        await this.record(await this.find(needs, signal), signal);
        await sleep(clock, ROUND_MS, signal);
        return 'again';
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /**
   * Triggers a check for newer tool and reference data digests, after the set of unfinished jobs and invocations has
   * changed.
   */
  wake(): void {
    this.wakeup.wake();
  }

  private async find(needs: readonly ToolOrDataRequirement[], signal: AbortSignal): Promise<NewDigests> {
    const { capabilities, ask } = this.deps;
    const found = new Map<string, string>();
    const lacked = new Map<string, ToolOrDataRequirement[]>();
    for (const [key, need] of new Map(needs.map((one) => [getToolOrDataRequirementKey(one), one]))) {
      const digest = capabilities.newerDigest(need);
      const node = getRequirementOriginNodeHash(need);
      if (digest !== undefined) found.set(key, digest);
      else if (node && !capabilities.has(need)) lacked.set(node, [...(lacked.get(node) ?? []), need]);
    }
    await Promise.all(
      [...lacked].map(async ([node, left]) => {
        while (left.length > 0) {
          const batch = left.splice(0, TOOLS_AND_REFERENCES_PER_RPC_MAX);
          const digests = await ask(node, batch, signal);
          for (const [index, need] of batch.entries()) {
            const digest = digests[index];
            if (digest && digest !== need.digest) found.set(getToolOrDataRequirementKey(need), digest);
          }
        }
      }),
    );
    return found;
  }

  private async record(digests: NewDigests, signal: AbortSignal): Promise<void> {
    const { open, log, logger } = this.deps;
    for (const [account, work] of [...open]) {
      if (!work.changeable().some((need) => digests.has(getToolOrDataRequirementKey(need)))) continue;
      try {
        for (const left = [...work.ids()]; left.length > 0 && !signal.aborted;) {
          const ids = left.splice(0, BATCH_ENTRIES);
          await log.append(account, (view) => ids.flatMap((id) => draftUpdate(view, id, digests)));
        }
      } catch (err) {
        if (!isDomainError(err)) throw err;
        // The next check for newer digests retries the write, on this node or on the account's next home node.
        logger.debug({ account, err }, 'failed to record updated digests of unfinished jobs');
      }
    }
  }
}

/** Returns the log entry that updates a job's or an invocation's digests, or nothing if none has changed. */
function draftUpdate(view: AccountView, id: string, digests: NewDigests): DraftLogEntry[] {
  const job = view.get('job', id);
  const invocation = view.get('invocation', id);
  const before = job ? getJobRunRequirements(job) : getInvocationRequirements(invocation ?? {});
  if (job?.outcome || !before.some((need) => digests.has(getToolOrDataRequirementKey(need)))) return [];
  const updated = (need: ToolOrDataRequirement): ToolOrDataRequirement => {
    const digest = digests.get(getToolOrDataRequirementKey(need));
    return digest === undefined ? need : { ...need, digest };
  };
  if (invocation?.needs) {
    const needs = invocation.needs.map(({ need, steps }) => ({ need: updated(need), steps }));
    return [createDraftEntry('invocation.pinned', { id, needs })];
  }
  const after = before.map(updated);
  const toolCode = after.find(({ kind }) => kind === 'tool')?.digest;
  const references = after.filter((need) => need.kind === 'reference').map(({ kind: _, ...line }) => line);
  return [
    createDraftEntry('job.pinned', { id, ...(toolCode && { toolCode }), ...(job?.references && { references }) }),
  ];
}

/**
 * The drain step that stops all writes, so that the inventory is complete. It first hands over accounts that arrived
 * despite the announcement, and seals those that are not in the directory.
 */
import type { LeavingHomes } from '../homes/hand-over.js';
import type { AccountsStep } from './accounts.js';
import { whileAnnounced } from './announce.js';
import { drainErrors } from './errors.js';
import type { DrainGate } from './gate.js';
import { leftOf } from './jobs.js';
import type { Drainable, StepContext, StepResult } from './part.js';
import type { LeavingJobs } from './uploads.js';

export interface FreezeDeps {
  gate: DrainGate;
  accounts: Pick<AccountsStep, 'handOver' | 'local'>;
  homes: Pick<LeavingHomes, 'seal'>;
  /** Lists the accounts whose logs this node can still append to. */
  writable: () => AsyncIterable<string>;
  jobs: Pick<LeavingJobs, 'running' | 'uploadsLeft' | 'undelivered'>;
}

export class FreezeStep implements Drainable {
  readonly name = 'freeze';
  readonly say = 'making this node read-only';

  constructor(private readonly deps: FreezeDeps) {}

  async begin(): Promise<void> {
    this.deps.gate.freeze();
  }

  run(context: StepContext): Promise<StepResult> {
    return whileAnnounced(() => this.close(context));
  }

  async undo(): Promise<void> {
    this.deps.gate.open();
  }

  private async close(context: StepContext): Promise<StepResult> {
    const { accounts, homes, jobs, writable } = this.deps;
    // Seals are not persisted, so the accounts must be sealed again after a restart.
    for (const account of accounts.local()) await homes.seal(account, context.signal);
    await accounts.handOver(context);
    if (leftOf(jobs).objects > 0) return { backTo: 'jobs' };
    const sealed = new Set(accounts.local());
    for await (const account of writable()) {
      if (!sealed.has(account)) throw drainErrors('still-writing', { account });
    }
    return undefined;
  }
}

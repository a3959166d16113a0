/**
 * The drain step that stops all writes, so that the inventory is complete. It first hands over accounts that arrived
 * despite the announcement, and seals those that are not in the directory.
 */
import type { AccountLogSealControl } from '../homes/hand-over.js';
import type { AccountsDrainStep } from './accounts.js';
import { runDrainStepOrReannounce } from './announce.js';
import { drainErrors } from './errors.js';
import type { DrainIncomingDataGate } from './gate.js';
import { countRemainingJobWork } from './jobs.js';
import type { NodeDrainStep, NodeDrainStepContext, NodeDrainStepResult } from './step.js';
import type { DrainJobControl } from './uploads.js';

export interface StopWritesDrainStepDeps {
  gate: DrainIncomingDataGate;
  accounts: Pick<AccountsDrainStep, 'handOver' | 'local'>;
  homes: Pick<AccountLogSealControl, 'seal'>;
  /** Lists the accounts whose logs this node can still append to. */
  writable: () => AsyncIterable<string>;
  jobs: Pick<DrainJobControl, 'running' | 'uploadsLeft' | 'undelivered' | 'transfers'>;
}

export class StopWritesDrainStep implements NodeDrainStep {
  readonly name = 'freeze';
  readonly say = 'making this node read-only';

  constructor(private readonly deps: StopWritesDrainStepDeps) {}

  async begin(): Promise<void> {
    this.deps.gate.freeze();
  }

  run(context: NodeDrainStepContext): Promise<NodeDrainStepResult> {
    return runDrainStepOrReannounce(() => this.close(context));
  }

  async undo(): Promise<void> {
    this.deps.gate.open();
  }

  private async close(context: NodeDrainStepContext): Promise<NodeDrainStepResult> {
    const { accounts, homes, jobs, writable } = this.deps;
    // The block on an account's writes (`seal`) is not persisted, so it must be applied again after a restart.
    for (const account of accounts.local()) await homes.seal(account, context.signal);
    await accounts.handOver(context);
    if (countRemainingJobWork(jobs).objects > 0) return { backTo: 'jobs' };
    const sealed = new Set(accounts.local());
    for await (const account of writable()) {
      if (!sealed.has(account)) throw drainErrors('still-writing', { account });
    }
    return undefined;
  }
}

/**
 * The first drain step: notifies the coordinator, after which this node no longer counts as a holder and gets no new
 * users.
 */
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { DrainIncomingDataGate } from './gate.js';
import type { CoordinatorDrainApi } from './handover.js';
import type { NodeDrainStep, NodeDrainStepContext, NodeDrainStepResult } from './step.js';

export class NotifyCoordinatorDrainStep implements NodeDrainStep {
  readonly name = 'announce';
  readonly say = 'notifying the coordinator that this node is draining';

  constructor(
    private readonly deps: {
      handover: Pick<CoordinatorDrainApi, 'announce'>;
      gate: DrainIncomingDataGate;
      /**
       * Starts the drain's replication at the announcement, with the number of copies that the coordinator requires.
       */
      copying: { open(copies?: number, now?: boolean): Promise<void> };
    },
  ) {}

  async begin(context?: NodeDrainStepContext): Promise<void> {
    this.deps.gate.close();
    await this.deps.copying.open(undefined, context?.now);
  }

  /**
   * Announces the drain and starts replication.
   * @throws `handover/too-few-domains`, `handover/not-registered`, `drain/away`
   */
  async run({ acceptCopies, now, signal }: NodeDrainStepContext): Promise<NodeDrainStepResult> {
    const { copies } = await this.deps.handover.announce(acceptCopies, signal);
    await this.deps.copying.open(copies, now);
    return undefined;
  }

  refuses(error: unknown): boolean {
    return isDomainError(error, 'handover/too-few-domains') || isDomainError(error, 'handover/not-registered');
  }

  async undo(): Promise<void> {
    this.deps.gate.open();
  }
}

/** Runs a drain step's work. If a restarted coordinator has forgotten the drain, returns to the announce step. */
export async function runDrainStepOrReannounce(work: () => Promise<NodeDrainStepResult>): Promise<NodeDrainStepResult> {
  try {
    return await work();
  } catch (error) {
    if (isDomainError(error, 'handover/not-draining')) return { backTo: 'announce' };
    throw error;
  }
}

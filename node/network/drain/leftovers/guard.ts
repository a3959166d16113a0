/** Keeps a drain from passing a point of no return while it has leftovers that the operator has not accepted. */
import type { NodeDrainStepContext } from '../step.js';
import type { DrainLeftoverName } from './kinds.js';
import {
  type DrainLeftover,
  type DrainLeftoverFinders,
  type DrainLeftoverRequest,
  type DrainLeftoverReview,
  findDrainLeftoverError,
  formatDrainLeftovers,
  reviewDrainLeftovers,
} from './leftovers.js';

export class DrainLeftoverGuard {
  /** The leftovers at the latest complete check of the running drain. */
  latest: readonly DrainLeftover[] = [];
  private readonly overdueJobs = new Set<string>();

  constructor(private readonly finders: DrainLeftoverFinders) {}

  review(request: Omit<DrainLeftoverRequest, 'overdueJobs'>): Promise<DrainLeftoverReview> {
    return reviewDrainLeftovers(this.finders, { ...request, overdueJobs: this.overdueJobs });
  }

  /** @throws `drain/leftovers`, `drain/away` */
  async require(context: NodeDrainStepContext): Promise<void> {
    this.latest = await this.check(context);
  }

  /**
   * Checks that other nodes can run these jobs again, before the drain stops them.
   * @throws the errors of `require`
   */
  async requireRepeatable(jobs: readonly string[], context: NodeDrainStepContext): Promise<void> {
    this.overdueJobs.clear();
    for (const job of jobs) this.overdueJobs.add(job);
    await this.check(context, ['needed-tools']);
  }

  /** Lets the overdue jobs count as running again, once the drain is cancelled. */
  forgetOverdueJobs(): void {
    this.overdueJobs.clear();
  }

  private async check({ accepted, signal, explain }: NodeDrainStepContext, only?: DrainLeftoverName[]) {
    const { leftovers } = await this.review({ accepted, signal, isStarted: true, ...(only && { only }) });
    explain(formatDrainLeftovers(leftovers.filter(({ isAccepted }) => !isAccepted)));
    const error = findDrainLeftoverError(leftovers);
    if (error !== undefined) throw error;
    return leftovers;
  }
}

/** Brings a member's services in line with the coordinator when the node registers, fails to, or gets a command. */
import type { z } from 'zod';
import type {
  AccountErasureSyncDigest,
  CoordinatorAccountCommand,
  nodeRegistrationWelcomeSchema,
} from '../../protocol/calls/register.js';
import type { CoordinatorOutageUserRouter } from './failover/fallback-router.js';
import type { HomeAssignmentSync } from './homes/assignments.js';
import type { AccountHomeManager } from './homes/homes.js';
import type { RestrictedAccountLogReplicator } from './placement/separate-logs.js';
import type { RepositoryStore } from './replication/repository-store.js';

export interface CoordinatorSyncDeps {
  repository: Pick<RepositoryStore, 'update'>;
  ruleExchange: { resend(peer: string): void };
  separate: Pick<RestrictedAccountLogReplicator, 'reviewAll'>;
  erasures: { onWelcome(news: AccountErasureSyncDigest | undefined): Promise<void> };
  assignments: Pick<HomeAssignmentSync, 'compare' | 'carryOut'>;
  adoption: { note(command: CoordinatorAccountCommand): void };
  homes: Pick<AccountHomeManager, 'endCheck'>;
  router: Pick<CoordinatorOutageUserRouter, 'missCoordinator' | 'ownLeases'>;
  jobs: { backInNetwork(): void };
}

export class CoordinatorSync {
  constructor(private readonly deps: CoordinatorSyncDeps) {}

  /** Synchronises after every successful registration, including the first. */
  async onWelcome(welcome: z.output<typeof nodeRegistrationWelcomeSchema>): Promise<void> {
    const { repository, ruleExchange, separate, erasures, assignments, router, jobs } = this.deps;
    await repository.update(welcome.repository, welcome.repositoryStore);
    ruleExchange.resend(welcome.repository);
    separate.reviewAll();
    // Tombstones come before the assignments, so that no erased account is revived.
    await erasures.onWelcome(welcome.erasures);
    await assignments.compare(welcome.term);
    router.ownLeases.confirmed();
    jobs.backInNetwork();
  }

  /** Falls back on local state after a failed registration. */
  onAway(): void {
    this.deps.homes.endCheck();
    this.deps.router.missCoordinator();
  }

  onCommand(command: CoordinatorAccountCommand): Promise<void> {
    this.deps.adoption.note(command);
    return this.deps.assignments.carryOut(command);
  }
}

/** Remembers why the coordinator rejects this node, and finds out when it only refuses connections. */
import type { Clock } from '../../protocol/runtime/clock.js';
import { type DomainError, isDomainError } from '../../protocol/runtime/errors.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { findExpiry, findRevocation } from './exclusion.js';

const COPY_REFUSALS = new Set([
  'register/old-boot',
  'register/second-boot',
  'register/restored',
  'register/other-store',
]);
/** Number of consecutive refused connections between two checks of whether this node has been revoked. */
const REVOCATION_CHECK_EVERY = 30;

/** Whether the coordinator rejected the registration because this data folder was restored or cloned. */
export function isCopiedFolderRejection(error: unknown): boolean {
  return isDomainError(error) && COPY_REFUSALS.has(error.code);
}

export interface RejectionTrackerDeps {
  self: string;
  members: NodeMembershipList;
  clock: Pick<Clock, 'now'>;
  /** Updates `members` with this node's revocation, if any. Returns false if there was no response. */
  askStanding: (signal: AbortSignal) => Promise<boolean>;
  contact: () => { isRegistered: boolean; wasHeard: boolean };
}

export class RejectionTracker {
  private latest: DomainError | undefined;
  /** The exclusion from before a readmission. It lasts until the registration has told this node what has changed. */
  private formerExclusion: DomainError | undefined;
  private refusals = 0;
  private isStandingKnown = false;

  constructor(private readonly deps: RejectionTrackerDeps) {}

  /** The coordinator's last rejection, until it accepts a registration. */
  get problem(): DomainError | undefined {
    return this.latest;
  }

  get refusal(): DomainError | undefined {
    return this.findExclusion() ?? this.latest;
  }

  get exclusion(): DomainError | undefined {
    return this.findExclusion() ?? this.formerExclusion;
  }

  /** Stores a rejection and returns it. The member list knows the reason of a revocation. */
  noteRejection(rejection: DomainError): DomainError {
    this.latest = (rejection.code === 'register/revoked' ? this.findRevocation() : undefined) ?? rejection;
    return this.latest;
  }

  /** Checks for a revocation. A single refused connection is ignored, since the coordinator's member list may lag. */
  async noteRefusedConnection(error: DomainError, signal: AbortSignal): Promise<void> {
    this.refusals += 1;
    if (this.refusals % REVOCATION_CHECK_EVERY === 1) this.isStandingKnown = false;
    if (this.findRevocation() === undefined && !this.isStandingKnown)
      this.isStandingKnown = await this.deps.askStanding(signal);
    this.latest = this.findRevocation() ?? (this.refusals > 1 ? error : undefined);
  }

  /** Takes the credential of a new invitation, and forgets the rejections of the old one. */
  async useCredential(credential: string): Promise<void> {
    this.formerExclusion = this.exclusion;
    await this.deps.members.merge([credential]);
    this.latest = undefined;
    this.refusals = 0;
  }

  noteWelcome(): void {
    this.formerExclusion = this.exclusion;
    this.latest = undefined;
  }

  noteRegistration(): void {
    this.refusals = 0;
    this.formerExclusion = undefined;
  }

  private findExclusion(): DomainError | undefined {
    const { members, self, clock, contact } = this.deps;
    const { isRegistered, wasHeard } = contact();
    if (isRegistered) return undefined;
    return this.findRevocation() ?? findExpiry(members, self, { now: clock.now(), wasHeard, refusal: this.latest });
  }

  private findRevocation(): DomainError | undefined {
    return findRevocation(this.deps.members, this.deps.self);
  }
}

/** Decides which institution's log this node writes, and issues the lease for it. */
import type { AccountLogWriteLease, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Signer } from '../../../protocol/trust/identity.js';
import {
  getInstitutionRoleGroupQuotaLogId,
  getStandaloneRoleGroupQuotaLogId,
  isStandaloneRoleGroupQuotaLogId,
} from '../../../protocol/trust/institution.js';
import { issueLease } from '../../../protocol/trust/lease.js';
import { accountErrors } from '../errors.js';
import type { SignUpNodeAndInstitutionLookupDeps } from './affiliations.js';

export class InstitutionLogLeaseSource implements AccountLogWriteLeaseSource {
  readonly standaloneId: string;
  /**
   * Whether the institution log that this node wrote while standalone has been copied into the log of the institution
   * it joined.
   */
  isStandaloneRetired = false;
  private lease: AccountLogWriteLease | undefined;
  private named: { name: string; id: string } | undefined;

  constructor(
    private readonly deps: {
      signer: Signer;
      clock: Clock;
      /** Whether writes are blocked because the node is draining and has listed the data to hand over. */
      isFrozen: () => boolean;
      membership: SignUpNodeAndInstitutionLookupDeps['membership'];
    },
  ) {
    this.standaloneId = getStandaloneRoleGroupQuotaLogId(deps.signer.peerId);
  }

  get id(): string {
    const name = this.deps.membership.record?.name;
    if (name === undefined) return this.standaloneId;
    if (this.named?.name !== name) this.named = { name, id: getInstitutionRoleGroupQuotaLogId(name) };
    return this.named.id;
  }

  /**
   * Returns the write lease for this institution's log, or undefined for any other log.
   * @throws `accounts/institution-frozen`
   */
  current(account: string): AccountLogWriteLease | undefined {
    if (account !== this.id) return undefined;
    if (this.deps.isFrozen()) throw accountErrors('institution-frozen');
    if (this.lease?.account !== account) {
      const { signer, clock, membership } = this.deps;
      const terms = { account, epoch: 0, node: signer.peerId, credential: membership.record?.credential };
      this.lease = { account, epoch: 0, token: issueLease(signer, terms, clock.now()) };
    }
    return this.lease;
  }

  /**
   * Whether the id names a standalone log that is no longer in use. Such a log reads as empty and is not replicated.
   */
  isRetired(account: string): boolean {
    return isStandaloneRoleGroupQuotaLogId(account) && (account !== this.standaloneId || this.isStandaloneRetired);
  }
}

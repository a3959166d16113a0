/**
 * Recovers directory entries lost in a restore. A home node presents its lease, and a former home reports where an
 * account moved; the higher epoch always wins. An account whose home is gone is recovered from other nodes' copies of
 * its log.
 */
import { listApiKeyAndIdentityHashes } from '../../protocol/account/records.js';
import { accountErasureErrors } from '../../protocol/calls/erasure.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { composeEpochFromCoordinatorTerm } from '../../protocol/trust/epoch.js';
import { checkLeaseFor } from '../../protocol/trust/lease.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import type {
  AccountDirectoryEntry,
  CoordinatorAccountDirectory,
  DirectoryAccountRegistration,
} from '../directory/directory.js';
import type { CoordinatorRestoreDetector } from '../directory/terms.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { CoordinatorDataRepository } from './repository.js';

export interface AccountDirectoryRecoveryDeps {
  directory: CoordinatorAccountDirectory;
  terms: Pick<CoordinatorRestoreDetector, 'term' | 'hearEpoch' | 'isTakeover'>;
  clock: Pick<Clock, 'now'>;
  members: Pick<NodeMembershipList, 'get'>;
  registry: Pick<MemberNodeRegistry, 'get'>;
  repository: Pick<CoordinatorDataRepository, 'accounts' | 'newestLease'>;
  /** PeerId of this coordinator. */
  coordinator: string;
}

export class AccountDirectoryRecovery {
  constructor(private readonly deps: AccountDirectoryRecoveryDeps) {}

  /**
   * Restores an account from the lease that its home node holds.
   * @throws `directory/email-taken`, `directory/username-taken`, and the errors of `checkLeaseFor`
   */
  async held(peer: string, claim: DirectoryAccountRegistration, lease: string): Promise<AccountDirectoryEntry> {
    const { directory, terms, coordinator } = this.deps;
    const { epoch, origin, preferred } = checkLeaseFor(lease, { account: claim.account, node: peer, coordinator });
    await terms.hearEpoch(epoch, this.nameOf(peer));
    const reported = {
      ...claim,
      home: peer,
      epoch,
      ...(origin && { origin }),
      ...(preferred && { preferred }),
    };
    const known = terms.isTakeover ? await directory.byId(claim.account) : undefined;
    if (!terms.isTakeover || known?.isFromLog) return directory.restore(reported);
    // Omit revision numbers from the merged entry, because the e-mail address, username and password that the home node
    // reports may be older than the directory's.
    const createdAt = known?.createdAt ?? this.deps.clock.now();
    await directory.merge({ ...reported, createdAt, sessionsAfter: 0 }, true);
    const merged = await directory.byId(claim.account);
    if (merged === undefined) throw accountErasureErrors('erased', { account: claim.account });
    return merged;
  }

  /**
   * Records that an account moved to another home node. Accepted only from its recorded home, and only for an epoch
   * from an earlier coordinator term, so that a member cannot use up future epochs.
   */
  async gone(peer: string, account: string, { epoch, home }: { epoch: number; home: string }): Promise<void> {
    const { directory, terms, members } = this.deps;
    if (epoch >= composeEpochFromCoordinatorTerm(terms.term, 0) || members.get(home) === undefined) return;
    await directory.wentOn(account, peer, { epoch, home });
  }

  /**
   * Restores or refreshes an account from its log. Never overrides data that a home node reported.
   * @throws The same errors as `held`.
   */
  async fromLog(account: string): Promise<void> {
    const { directory, repository, terms } = this.deps;
    const known = await directory.byId(account);
    if (known !== undefined && !known.isFromLog) return;
    const lease = await repository.newestLease(account);
    const view = await repository.accounts.view(account, { inPassing: true, kinds: ['account', 'key', 'identity'] });
    const record = view.get('account', account);
    if (lease === undefined || record === undefined) return;
    await terms.hearEpoch(lease.epoch, this.nameOf(lease.node));
    // Prefer the directory's entry unless the log's lease has a higher epoch: the account may have a newer home than
    // its log shows.
    const { epoch, home, origin, preferred } =
      known !== undefined && known.epoch >= lease.epoch ? known : { ...lease, home: lease.node };
    const { email, username, passwordHash } = record;
    const nodes = { home, ...(origin && { origin }), ...(preferred && { preferred }) };
    const reported = { account, email, username, passwordHash, epoch, ...nodes, isFromLog: true };
    if (!(await directory.restore(reported)).isFromLog) return;
    for (const { hash, revoked } of listApiKeyAndIdentityHashes(view)) {
      if (!(await directory.isKeyRevoked(hash))) await directory.putKey({ account, hash, revoked });
    }
  }

  private nameOf(peer: string): string {
    return this.deps.registry.get(peer)?.record.name ?? peer;
  }
}

/**
 * What a directory that was restored from a backup has forgotten, told by the nodes that it had told: a home shows its lease,
 * a former home says where an account went. A home that everybody knows better is not changed by it: the higher epoch counts.
 * An account whose home is gone is known by its log, which others have.
 */
import { keyHashesOf } from '../../protocol/account/records.js';
import { erasureErrors } from '../../protocol/calls/erasure.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { epochOf } from '../../protocol/trust/epoch.js';
import { checkLeaseFor } from '../../protocol/trust/lease.js';
import type { MemberList } from '../../protocol/trust/members.js';
import type { Account, Claim, Directory } from '../directory/directory.js';
import type { Terms } from '../directory/terms.js';
import type { Registry } from '../members/registry.js';
import type { Repository } from './repository.js';

export interface RemindersDeps {
  directory: Directory;
  terms: Pick<Terms, 'term' | 'hearEpoch'> & Partial<Pick<Terms, 'isTakeover'>>;
  clock?: Pick<Clock, 'now'>;
  members: Pick<MemberList, 'get'>;
  registry: Pick<Registry, 'get'>;
  repository: Pick<Repository, 'accounts' | 'newestLease'>;
  /** PeerId of this coordinator. */
  coordinator: string;
}

export class Reminders {
  constructor(private readonly deps: RemindersDeps) {}

  /** Errors: those of `checkLeaseFor`, `directory/email-taken`, `directory/username-taken`. */
  async held(peer: string, claim: Claim, lease: string): Promise<Account> {
    const { directory, terms, coordinator } = this.deps;
    const { epoch, origin, preferred } = checkLeaseFor(lease, { account: claim.account, node: peer, coordinator });
    await terms.hearEpoch(epoch, this.nameOf(peer));
    const told = {
      ...claim,
      home: peer,
      epoch,
      ...(origin && { origin }),
      ...(preferred && { preferred }),
    };
    const known = terms.isTakeover ? await directory.byId(claim.account) : undefined;
    if (!terms.isTakeover || known?.isFromLog) return directory.restore(told);
    // The home's names and password may be older than the directory's, so they carry no revision.
    const createdAt = known?.createdAt ?? this.deps.clock?.now() ?? 0;
    await directory.merge({ ...told, createdAt, sessionsAfter: 0 }, true);
    const merged = await directory.byId(claim.account);
    if (merged === undefined) throw erasureErrors('erased', { account: claim.account });
    return merged;
  }

  /**
   * Only by the home that the directory has, which may give its accounts away, and only under an epoch of a former term: so
   * no word of a member can use up epochs that are still to be given.
   */
  async gone(peer: string, account: string, { epoch, home }: { epoch: number; home: string }): Promise<void> {
    const { directory, terms, members } = this.deps;
    if (epoch >= epochOf(terms.term, 0) || members.get(home) === undefined) return;
    await directory.wentOn(account, peer, { epoch, home });
  }

  /**
   * For an account that the directory does not know, or only from a log, which may have grown since. What a home has told stands.
   * Errors: as `held`.
   */
  async fromLog(account: string): Promise<void> {
    const { directory, repository, terms } = this.deps;
    const known = await directory.byId(account);
    if (known !== undefined && !known.isFromLog) return;
    const lease = await repository.newestLease(account);
    const view = await repository.accounts.view(account, { inPassing: true });
    const record = view.get('account', account);
    if (lease === undefined || record === undefined) return;
    await terms.hearEpoch(lease.epoch, this.nameOf(lease.node));
    // It may have been given a home since, which the log does not show yet.
    const { epoch, home, origin, preferred } =
      known !== undefined && known.epoch >= lease.epoch ? known : { ...lease, home: lease.node };
    const { email, username, passwordHash } = record;
    const places = { home, ...(origin && { origin }), ...(preferred && { preferred }) };
    const told = { account, email, username, passwordHash, epoch, ...places, isFromLog: true };
    if (!(await directory.restore(told)).isFromLog) return;
    for (const { hash, revoked } of keyHashesOf(view)) {
      if (!(await directory.isKeyRevoked(hash))) await directory.putKey({ account, hash, revoked });
    }
  }

  private nameOf(peer: string): string {
    return this.deps.registry.get(peer)?.record.name ?? peer;
  }
}

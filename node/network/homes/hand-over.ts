/**
 * Hands one account over to another node: saves its unused uploads to its log, seals the log, and obtains the new home.
 */
import type { AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { accountHomeErrors } from './home-errors.js';

export interface AssignedHomeNode {
  home: string;
  /** The name of the new home's institution. */
  name: string;
  epoch: number;
  url: string | null;
  reasons: string[];
}

export interface AccountLogSealControl {
  /** Stops writes to the account on this node. Resolves when the responding log partners have its last entries. */
  seal(account: string, signal: AbortSignal): Promise<void>;
  /** Whether a bulk change is being written. `seal` waits for it only briefly, and a move drops its remainder. */
  isChanging(account: string): boolean;
  /** Makes the account writable again after a handover that did not happen. */
  unseal(account: string): void;
  leave(account: string, epoch: number, home: string): Promise<void>;
}

export interface AccountHandoverUploadHooks {
  /** Saves the account's unused uploads to its log, and rejects further uploads for it. */
  leave(account: string, signal: AbortSignal): Promise<void>;
  /** Accepts uploads for the account again, after a handover that did not happen. */
  stay(account: string): void;
}

export interface AccountHandoverDeps {
  leases: AccountLogWriteLeaseSource;
  homes: AccountLogSealControl;
  uploads: AccountHandoverUploadHooks;
}

/**
 * Hands an account over to the new home that `name` obtains from the coordinator. After a failure, the caller decides
 * whether to reopen the account.
 * @throws `homes/stays`, and the errors of `name`
 */
export async function handOverAccount(
  { leases, homes, uploads }: AccountHandoverDeps,
  account: string,
  name: (account: string, signal: AbortSignal) => Promise<AssignedHomeNode>,
  signal: AbortSignal,
): Promise<AssignedHomeNode> {
  // Saving uploads writes to the account log, so do it before `seal` blocks writes. An account without a lease has no
  // uploads on this node.
  if (leases.current(account) !== undefined) await uploads.leave(account, signal);
  await homes.seal(account, signal);
  const next = await name(account, signal);
  await raceWithAbortSignal(homes.leave(account, next.epoch, next.home), signal).catch((error: unknown) => {
    // Once the lease is gone the handover has succeeded. Any remaining entries are sent to the new home later.
    if (!signal.aborted || leases.current(account) !== undefined) throw error;
  });
  if (leases.current(account) !== undefined)
    throw accountHomeErrors('stays', { account, home: next.name || next.home });
  return next;
}

/**
 * Reopens an account after a failed handover. If the coordinator did move it and only the response was lost, the new
 * home later merges what is written meanwhile.
 */
export function reopenAfterFailedHandover(
  { homes, uploads }: Pick<AccountHandoverDeps, 'homes' | 'uploads'>,
  account: string,
): void {
  homes.unseal(account);
  uploads.stay(account);
}

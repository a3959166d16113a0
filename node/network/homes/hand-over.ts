/** One account goes to another node: its unused uploads are written into its log, it is sealed here, and its new home named. */
import type { LeaseSource } from '../../../protocol/log/account-log.js';
import { orAborted } from '../../../protocol/runtime/waiting/deadline.js';
import { homeErrors } from './home-errors.js';

export interface NewHome {
  home: string;
  /** The institution. */
  name: string;
  epoch: number;
  url: string | null;
  reasons: string[];
}

export interface LeavingHomes {
  /** Nothing more is written to the account here; resolves when its tail is with the log partners, as far as they answer. */
  seal(account: string, signal: AbortSignal): Promise<void>;
  /** It stays for now. */
  unseal(account: string): void;
  leave(account: string, epoch: number, home: string): Promise<void>;
}

export interface AccountUploads {
  /** Makes the account's unused uploads part of its log, and takes nothing more for it. */
  leave(account: string, signal: AbortSignal): Promise<void>;
  /** The account did not go. */
  stay(account: string): void;
}

export interface HandOverDeps {
  leases: LeaseSource;
  homes: LeavingHomes;
  uploads: AccountUploads;
}

/**
 * `name`: the coordinator moves the account and says where to. When this rejects, whoever called decides whether the account is
 * opened again (`stay`). Errors: `homes/stays`, and those of `name`.
 */
export async function handOver(
  { leases, homes, uploads }: HandOverDeps,
  account: string,
  name: (account: string, signal: AbortSignal) => Promise<NewHome>,
  signal: AbortSignal,
): Promise<NewHome> {
  // Before the seal: it is written into the account's log. One that is not held here has nothing here.
  if (leases.current(account) !== undefined) await uploads.leave(account, signal);
  await homes.seal(account, signal);
  const next = await name(account, signal);
  await orAborted(homes.leave(account, next.epoch, next.home), signal).catch((error: unknown) => {
    // The account has gone even if its tail is still on the way, and that stays owed to the new home.
    if (!signal.aborted || leases.current(account) !== undefined) throw error;
  });
  if (leases.current(account) !== undefined) throw homeErrors('stays', { account, home: next.name || next.home });
  return next;
}

/**
 * Opened again at once: its user goes on here. If the coordinator had moved it all the same and only its answer was lost,
 * what is written meanwhile is merged at the new home, as after a node was cut off.
 */
export function stay({ homes, uploads }: Pick<HandOverDeps, 'homes' | 'uploads'>, account: string): void {
  homes.unseal(account);
  uploads.stay(account);
}

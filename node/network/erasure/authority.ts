/**
 * This folder is the node's side of erasing an account. This file defines the authority that orders erasures: the
 * coordinator for a member (peers/erasure-client.ts), and otherwise the node itself.
 */
import type { ErasureKeptFiles, HolderAccountErasureStatus } from '../../../protocol/calls/erasure.js';
import type { ErasedAccountBlobList } from '../../../protocol/erasure/erased-files.js';
import type { AccountErasureHooks } from '../../../protocol/erasure/eraser.js';
import type { AccountTombstoneStore } from '../../../protocol/erasure/tombstones.js';
import type { Clock } from '../../../protocol/runtime/clock.js';

export interface AccountErasureAuthority extends Pick<AccountErasureHooks, 'unsharedFiles'> {
  /**
   * Throws if this node may not erase the account. Otherwise counts the account's libraries and log entries in the
   * repository.
   */
  check(account: string): Promise<{ libraries: number; entries: number }>;
  /** Orders the account's erasure, and resolves when the tombstone is on this node's disk. */
  order(account: string): Promise<void>;
  holders(account: string): Promise<HolderAccountErasureStatus[]>;
  /** Absent on a single node, which keeps no file for another institution. */
  countKeptFiles?(account: string): Promise<ErasureKeptFiles>;
}

export function createSingleNodeErasureAuthority(deps: {
  tombstones: AccountTombstoneStore;
  files: ErasedAccountBlobList;
  self: () => Omit<HolderAccountErasureStatus, 'state'>;
  clock: Pick<Clock, 'now'>;
}): AccountErasureAuthority {
  const { tombstones, files, self, clock } = deps;
  return {
    check: async () => ({ libraries: 0, entries: 0 }),
    order: (account) => tombstones.add([{ account, orderedAt: clock.now(), round: 0 }]),
    unsharedFiles: (account, after) => files.unshared(account, after),
    holders: async (account) => {
      const stage = tombstones.get(account)?.stage ?? 'ordered';
      return [{ ...self(), state: stage === 'ordered' ? 'pending' : stage }];
    },
  };
}

/**
 * This folder gives storage outside a data folder one owner: an added disk, a node's part of a shared folder, or a
 * bucket. The owner leaves a claim there. This file decides whether a data folder may replace the claim, without I/O.
 * See docs/design/decisions/122-storage-owner.md.
 */
import { z } from 'zod';

export const STORAGE_CLAIM_FILE = 'owner.json';

const claimSchema = z.object({
  /** The data folder's real path. */
  path: z.string(),
  /** Its inode and time of creation, which a rename keeps and a copy does not. */
  inode: z.string(),
  host: z.string(),
  /** The same for the root folder, which tells apart containers with one host name. */
  rootInode: z.string(),
  /** New at each start, and also kept in the data folder. */
  token: z.string(),
});

export type StorageClaim = z.output<typeof claimSchema>;
export type FolderPlace = Omit<StorageClaim, 'token'>;

export interface ClaimFacts {
  claim: StorageClaim;
  self: FolderPlace;
  /** The token that this data folder wrote last. Null if it has found another owner since. */
  remembered: string | null | undefined;
  /** Whether the claim's data folder exists besides this one. */
  isOwnerPresent: boolean;
  /** Whether the administrator has said that this data folder replaces a lost one. */
  isHeir: boolean;
}

/** Returns undefined for a missing or damaged claim. */
export function parseStorageClaim(text: string | undefined): StorageClaim | undefined {
  try {
    return claimSchema.parse(JSON.parse(text ?? ''));
  } catch {
    return undefined;
  }
}

export function isSameMachine(one: FolderPlace, other: FolderPlace): boolean {
  return one.host === other.host && one.rootInode === other.rootInode;
}

/** Whether a data folder is the claim's owner or its successor, provided that no other process renews the claim. */
export function mayReplaceClaim({ claim, self, remembered, isOwnerPresent, isHeir }: ClaimFacts): boolean {
  if (isOwnerPresent) return false;
  if (isHeir) return true;
  // A restart, or a snapshot that was put back.
  if (isSameMachine(claim, self) && claim.path === self.path) return true;
  if (remembered === null) return false;
  // A rename, or the same volume in a new container or machine.
  if (claim.inode === self.inode) return true;
  // A restore or a move to another disk. An old token would show that the owner has run since this copy was made.
  return isSameMachine(claim, self) && (remembered === undefined || remembered === claim.token);
}

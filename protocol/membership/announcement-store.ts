/**
 * Stores each member's latest announced change. Peers reconcile their stores with the `standings` call of
 * `/galaxy/members/1`, because gossip can miss messages and a new node starts empty. The caller removes former members,
 * which limits the size.
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { ANNOUNCEMENT_CHARS_MAX, ANNOUNCEMENT_RESPONSE_CHARS_MAX } from '../wire/limits.js';
import { defineCall } from '../wire/rpc.js';
import { type MemberNodeAnnouncement, peerFailureAccusationSchema } from './announcement.js';

/** Number of hash buckets that are compared separately, so that one change does not transfer the whole list. */
export const NODE_ANNOUNCEMENT_SYNC_BUCKETS = 64;

const token = z.string().min(1).max(ANNOUNCEMENT_CHARS_MAX);
const accusations = z.array(peerFailureAccusationSchema).max(2000);

export const syncNodeAnnouncementsCall = defineCall({
  protocol: 'members',
  name: 'standings',
  request: z.object({
    /** The caller's own announcement. */
    announcement: token,
    accusations,
    /** The digest of each of the caller's buckets of announcements. */
    groups: z.array(z.string().max(16)).length(NODE_ANNOUNCEMENT_SYNC_BUCKETS),
  }),
  response: z.object({
    announcements: z.array(token).max(10_000),
    accusations,
    /** Whether the response was truncated, so that the caller should call again. */
    hasMore: z.boolean(),
  }),
});

export interface SignedAnnouncement {
  announcement: MemberNodeAnnouncement;
  token: string;
}

/** A bucket of announcements. Its digest is cached until it changes, so comparing equal stores takes constant time. */
class Group {
  readonly heard = new Map<string, SignedAnnouncement>();
  private cachedDigest: string | undefined;

  get digest(): string {
    this.cachedDigest ??= digestOf([...this.heard.values()].map(({ announcement }) => announcement));
    return this.cachedDigest;
  }

  set(peer: string, heard: SignedAnnouncement | undefined): void {
    if (heard === undefined) this.heard.delete(peer);
    else this.heard.set(peer, heard);
    this.cachedDigest = undefined;
  }
}

export class SignedNodeAnnouncementStore {
  private readonly heard = new Map<string, SignedAnnouncement>();
  private readonly byToken = new Map<string, MemberNodeAnnouncement>();
  private readonly grouped = Array.from({ length: NODE_ANNOUNCEMENT_SYNC_BUCKETS }, () => new Group());

  get(peer: string): MemberNodeAnnouncement | undefined {
    return this.heard.get(peer)?.announcement;
  }

  getSigned(peer: string): SignedAnnouncement | undefined {
    return this.heard.get(peer);
  }

  /** Returns the content of this exact token if it is stored, in which case it need not be verified again. */
  find(token: string): MemberNodeAnnouncement | undefined {
    return this.byToken.get(token);
  }

  /** Stores an announcement. The caller must have checked that it is newer than the stored one. */
  keep(announcement: MemberNodeAnnouncement, token: string): void {
    const { peer } = announcement;
    const heard = { announcement, token };
    this.forget(peer);
    this.heard.set(peer, heard);
    this.byToken.set(token, announcement);
    this.grouped[groupOf(peer)]?.set(peer, heard);
  }

  forget(peer: string): void {
    const heard = this.heard.get(peer);
    if (heard === undefined) return;
    this.heard.delete(peer);
    this.byToken.delete(heard.token);
    this.grouped[groupOf(peer)]?.set(peer, undefined);
  }

  groups(): string[] {
    return this.grouped.map(({ digest }) => digest);
  }

  /** Returns the announcements of all buckets whose digests differ from `groups`. */
  beyond(groups: readonly string[]): { announcements: string[]; hasMore: boolean } {
    const announcements: string[] = [];
    let chars = 0;
    for (const [at, { digest, heard }] of this.grouped.entries()) {
      if (digest === groups[at]) continue;
      for (const { token } of heard.values()) {
        if (chars + token.length > ANNOUNCEMENT_RESPONSE_CHARS_MAX) return { announcements, hasMore: true };
        chars += token.length;
        announcements.push(token);
      }
    }
    return { announcements, hasMore: false };
  }
}

function groupOf(peer: string): number {
  return (createHash('sha256').update(peer).digest()[0] ?? 0) % NODE_ANNOUNCEMENT_SYNC_BUCKETS;
}

/**
 * Returns the first 16 hex digits of the SHA-256 of the sorted `peer boot sequence` lines, or '' for an empty bucket.
 */
function digestOf(group: readonly MemberNodeAnnouncement[]): string {
  if (group.length === 0) return '';
  const lines = group.map(({ peer, boot, sequence }) => `${peer} ${boot} ${sequence}\n`).sort();
  return createHash('sha256').update(lines.join('')).digest('hex').slice(0, 16);
}

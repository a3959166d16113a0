/**
 * What members have heard of each other: the last announcement of each, as its member signed it. Two of them bring that in line
 * by the call `standings` of `/galaxy/members/1`, because gossip misses some, and a newcomer has heard nothing. Bounded by the
 * member list, whose caller forgets who is on it no more.
 */
import { createHash } from 'node:crypto';
import { z } from 'zod';
import { defineCall } from '../wire/rpc.js';
import { type Announcement, accusationSchema } from './announcement.js';

/** Members are compared in so many groups: one change does not cost the whole list. */
export const STANDING_GROUPS = 64;
/** Characters of announcements in one answer. */
const ANSWER_CHARS = 512 * 1024;

const token = z.string().min(1).max(8192);
const accusations = z.array(accusationSchema).max(2000);

export const standingsCall = defineCall({
  protocol: 'members',
  name: 'standings',
  request: z.object({
    /** The caller's own. */
    announcement: token,
    accusations,
    /** For each group the digest over what the caller has heard. */
    groups: z.array(z.string().max(16)).length(STANDING_GROUPS),
  }),
  response: z.object({
    announcements: z.array(token).max(10_000),
    accusations,
    /** There was no room for all: ask again. */
    hasMore: z.boolean(),
  }),
});

interface Heard {
  announcement: Announcement;
  token: string;
}

/** The digest is kept until a member of the group changes: two that agree compare at a cost that does not grow. */
class Group {
  readonly heard = new Map<string, Heard>();
  private known: string | undefined;

  get digest(): string {
    this.known ??= digestOf([...this.heard.values()].map(({ announcement }) => announcement));
    return this.known;
  }

  set(peer: string, heard: Heard | undefined): void {
    if (heard === undefined) this.heard.delete(peer);
    else this.heard.set(peer, heard);
    this.known = undefined;
  }
}

export class Standings {
  private readonly heard = new Map<string, Heard>();
  private readonly tokens = new Set<string>();
  private readonly grouped = Array.from({ length: STANDING_GROUPS }, () => new Group());

  get(peer: string): Announcement | undefined {
    return this.heard.get(peer)?.announcement;
  }

  /** Whether this very token is kept, so that its signature need not be verified again. */
  has(token: string): boolean {
    return this.tokens.has(token);
  }

  /** The caller knows that it is news. */
  keep(announcement: Announcement, token: string): void {
    const { peer } = announcement;
    const heard = { announcement, token };
    this.forget(peer);
    this.heard.set(peer, heard);
    this.tokens.add(token);
    this.grouped[groupOf(peer)]?.set(peer, heard);
  }

  forget(peer: string): void {
    const heard = this.heard.get(peer);
    if (heard === undefined) return;
    this.heard.delete(peer);
    this.tokens.delete(heard.token);
    this.grouped[groupOf(peer)]?.set(peer, undefined);
  }

  groups(): string[] {
    return this.grouped.map(({ digest }) => digest);
  }

  /** What somebody with those groups lacks, or has otherwise. */
  beyond(groups: readonly string[]): { announcements: string[]; hasMore: boolean } {
    const announcements: string[] = [];
    let chars = 0;
    for (const [at, { digest, heard }] of this.grouped.entries()) {
      if (digest === groups[at]) continue;
      for (const { token } of heard.values()) {
        if (chars + token.length > ANSWER_CHARS) return { announcements, hasMore: true };
        chars += token.length;
        announcements.push(token);
      }
    }
    return { announcements, hasMore: false };
  }
}

function groupOf(peer: string): number {
  return (createHash('sha256').update(peer).digest()[0] ?? 0) % STANDING_GROUPS;
}

/** The first 16 hex digits of SHA-256 over a line `peer boot sequence` for each, in order of PeerIds. Nobody: empty. */
function digestOf(group: readonly Announcement[]): string {
  if (group.length === 0) return '';
  const lines = group.map(({ peer, boot, sequence }) => `${peer} ${boot} ${sequence}\n`).sort();
  return createHash('sha256').update(lines.join('')).digest('hex').slice(0, 16);
}

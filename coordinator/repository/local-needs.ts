/**
 * Asks the nodes of institutions with local-only accounts whether they still need blobs that the repository's logs no
 * longer reference. Those logs omit local-only accounts, so no blob may be deleted without this survey
 * (docs/design/decisions/099-imports-keep-their-files.md).
 */
import { DATA_PLACEMENT_BLOBS_PAGE_MAX } from '../../protocol/calls/placement.js';
import type { LocalOnlyNeedsQuery } from '../../protocol/placement/blob-rules.js';
import type { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { compareVersions } from '../../protocol/wire/versions.js';
import type { PeerState } from '../members/peer.js';
import { hasMemberLeft, isVersionTooOldForErasure } from './erasure-rules.js';

const FIRST_VERSION_THAT_ANSWERS = '0.4.0';
const CONCURRENT_QUERIES_MAX = 32;
/** Number of an institution's nodes that must have a blob before the copies outside may go, if any node lacks it. */
const INSIDE_COPIES_MIN = 2;

interface Member {
  peerId: string;
  /** The member's institution. */
  name: string;
  state: PeerState;
  version: string;
}

export interface LocalOnlyNeedSurveyDeps {
  policy: Pick<DataPlacementPolicy, 'listLocalOnlyInstitutions'>;
  members: () => Iterable<Member>;
  ask: LocalOnlyNeedsQuery;
  log: Logger;
}

export interface SurveyedNeeds {
  /** The blobs that an institution has yet to copy. */
  awaited: Set<string>;
  /** The institutions of which a node gave no answer. While there is one, none of the blobs may be deleted. */
  silent: string[];
}

export class LocalOnlyNeedSurvey {
  constructor(private readonly deps: LocalOnlyNeedSurveyDeps) {}

  async of(blobs: readonly string[]): Promise<SurveyedNeeds> {
    const awaited = new Set<string>();
    if (blobs.length === 0) return { awaited, silent: [] };
    const members = this.listKeepers();
    const silent = new Set(members.filter(isTooOldToAnswer).map(({ name }) => name));
    if (silent.size > 0) return { awaited, silent: [...silent].sort() };
    const wanted: [institution: string, blob: string][] = [];
    const copies = new Map<string, number>();
    const askMember = async ({ peerId, name }: Member) => {
      try {
        for (let from = 0; from < blobs.length; from += DATA_PLACEMENT_BLOBS_PAGE_MAX) {
          const needs = await this.deps.ask(peerId, blobs.slice(from, from + DATA_PLACEMENT_BLOBS_PAGE_MAX));
          for (const blob of needs.awaited) wanted.push([name, blob]);
          for (const blob of needs.held) copies.set(blob + name, (copies.get(blob + name) ?? 0) + 1);
        }
      } catch (error) {
        silent.add(name);
        this.deps.log.info(
          { peer: peerId, reason: describeError(error) },
          'failed to ask a node which files its local-only accounts need; deletion waits',
        );
      }
    };
    const limit = new Semaphore(CONCURRENT_QUERIES_MAX);
    await Promise.all(members.map((member) => limit.run(() => askMember(member))));
    for (const [name, blob] of wanted) if ((copies.get(blob + name) ?? 0) < INSIDE_COPIES_MIN) awaited.add(blob);
    return { awaited, silent: [...silent].sort() };
  }

  /** Returns the PeerIds of the members that block all deletion until they are upgraded. */
  listOlderMembers(): Set<string> {
    return new Set(
      this.listKeepers()
        .filter(isTooOldToAnswer)
        .map(({ peerId }) => peerId),
    );
  }

  /**
   * Lists the members that may have a log which the repository lacks. That includes the log of an account which has
   * just stopped being local-only.
   */
  private listKeepers(): Member[] {
    const institutions = this.deps.policy.listLocalOnlyInstitutions();
    if (institutions.size === 0) return [];
    return [...this.deps.members()].filter((member) => {
      // A version without erasure has no placement rules either, and is never given a local-only account.
      if (hasMemberLeft(member) || member.state === 'joined' || isVersionTooOldForErasure(member)) return false;
      return isTooOldToAnswer(member) ? institutions.get(member.name) === true : institutions.has(member.name);
    });
  }
}

/**
 * Returns the blobs that a node of 0.3.0 wants erased although it lacks them. Such a node does not fetch purged files,
 * which an import may need, so they are left to the cleanup and its survey.
 */
export async function findUnfetchedBlobs(
  member: Pick<Member, 'version'> | undefined,
  blobs: string[],
  queryHeld: () => Promise<ReadonlySet<string>>,
): Promise<string[]> {
  if (blobs.length === 0 || (member !== undefined && !isTooOldToAnswer(member))) return [];
  const held = await queryHeld();
  return blobs.filter((blob) => !held.has(blob));
}

function isTooOldToAnswer({ version }: Pick<Member, 'version'>): boolean {
  return compareVersions(version, FIRST_VERSION_THAT_ANSWERS) < 0;
}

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
import type { PeerState } from '../members/peer.js';
import { hasMemberLeft } from './erasure-rules.js';

const CONCURRENT_QUERIES_MAX = 32;
/** Number of an institution's nodes that must have a blob before the copies outside may go, if any node lacks it. */
const INSIDE_COPIES_MIN = 2;

interface Member {
  peerId: string;
  /** The member's institution. */
  name: string;
  state: PeerState;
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
    const silent = new Set<string>();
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

  /**
   * Lists the members that may have a log which the repository lacks. That includes the log of an account which has
   * just stopped being local-only.
   */
  private listKeepers(): Member[] {
    const institutions = this.deps.policy.listLocalOnlyInstitutions();
    if (institutions.size === 0) return [];
    return [...this.deps.members()].filter(
      (member) => !hasMemberLeft(member) && member.state !== 'joined' && institutions.has(member.name),
    );
  }
}

/**
 * The coordinator dials the members that are not registered, because they may be looking for it at a former address. A member of
 * any version then registers over that connection. With a standby, it first checks that it has not been replaced.
 */

import { rosterCall } from '../../protocol/calls/standby.js';
import { sleep } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import { Background } from '../../protocol/runtime/lifecycle.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { pauseAfter } from '../../protocol/runtime/waiting/backoff.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';
import { Limit } from '../../protocol/runtime/waiting/limit.js';
import { call } from '../../protocol/wire/rpc.js';
import type { PeerRecord } from '../members/peer.js';
import type { Authority } from '../standby/authority.js';
import type { StandbyFeeds } from '../standby/feed.js';
import type { SurveyDeps } from '../standby/survey.js';
import { surveyRosters } from '../standby/survey.js';

const PAUSES = { firstMs: 1000, mostMs: 30_000 };
const DIAL_MS = 5000;
const DIAL_CONCURRENCY = 32;

export interface MemberSearchDeps extends SurveyDeps {
  host: Pick<Host, 'connect' | 'openStream'>;
  authority: Pick<Authority, 'voters'>;
  feeds: StandbyFeeds;
}

export class MemberSearch implements Part {
  private readonly background: Background;
  private readonly dialLimit = new Limit(DIAL_CONCURRENCY);

  constructor(private readonly deps: MemberSearchDeps) {
    this.background = new Background(deps);
  }

  async start(): Promise<void> {
    const { seat, feeds, clock } = this.deps;
    this.background.run('dial missing members', async (signal) => {
      for (let round = 0; seat.isActive; round++) {
        await Promise.all(this.missing().map((member) => this.dialLimit.run(() => this.dial(member, signal))));
        await sleep(clock, pauseAfter(round, PAUSES), signal);
        if (seat.partner !== undefined && !feeds.directory.isFollowed)
          await surveyRosters(this.deps, this.missing(), signal);
      }
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  private missing(): PeerRecord[] {
    return this.deps.authority.voters().flatMap(({ presence, record }) => (presence === 'alive' ? [] : [record]));
  }

  private async dial({ peerId: peer, addresses }: PeerRecord, signal: AbortSignal): Promise<void> {
    const { host, clock, log } = this.deps;
    if (signal.aborted || addresses.length === 0) return;
    try {
      await within(clock, DIAL_MS, signal, async (limit) => {
        await host.connect(peer, addresses, limit);
        // This call prompts the member to register immediately. Coordinator lists are compared during registration.
        await call(host, peer, rosterCall, {}, limit);
      });
    } catch (error) {
      log.debug({ peer, reason: describeError(error) }, 'failed to dial an unregistered member');
    }
  }
}

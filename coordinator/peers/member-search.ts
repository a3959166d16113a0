/**
 * The coordinator dials the members that are not registered, because they may be looking for it at a former address. A
 * member then registers over that connection. With a standby, it first checks that it has not been replaced.
 */

import { exchangeCoordinatorListCall } from '../../protocol/calls/standby.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { BackgroundTasks } from '../../protocol/runtime/lifecycle.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import type { PeerRecord } from '../members/peer.js';
import type { CoordinatorWriteQuorumGuard } from '../standby/authority.js';
import type { StandbyChangeFeeds } from '../standby/feed.js';
import type { CoordinatorListPollDeps } from '../standby/survey.js';
import { pollCoordinatorLists } from '../standby/survey.js';

const PAUSES = { firstMs: 1000, mostMs: 30_000 };
const DIAL_MS = 5000;
const DIAL_CONCURRENCY = 32;

export interface UnregisteredNodeDialerDeps extends CoordinatorListPollDeps {
  host: Pick<P2pHost, 'connect' | 'openStream'>;
  authority: Pick<CoordinatorWriteQuorumGuard, 'voters'>;
  feeds: StandbyChangeFeeds;
}

export class UnregisteredNodeDialer implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly dialLimit = new Semaphore(DIAL_CONCURRENCY);

  constructor(private readonly deps: UnregisteredNodeDialerDeps) {
    this.background = new BackgroundTasks(deps);
  }

  async start(): Promise<void> {
    const { seat, feeds, clock } = this.deps;
    let round = 0;
    this.background.repeat('dial missing members', {
      clock,
      pass: async (signal) => {
        if (round > 0 && seat.partner !== undefined && !feeds.directory.isFollowed)
          await pollCoordinatorLists(this.deps, this.missing(), signal);
        if (!seat.isActive) return 'done';
        await Promise.all(this.missing().map((member) => this.dialLimit.run(() => this.dial(member, signal))));
        return getExponentialDelayMs(round++, PAUSES);
      },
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
      await runWithTimeout(clock, DIAL_MS, signal, async (limit) => {
        await host.connect(peer, addresses, limit);
        // This call prompts the member to register immediately. Coordinator lists are compared during registration.
        await callPeer(host, peer, exchangeCoordinatorListCall, {}, limit);
      });
    } catch (error) {
      log.debug({ peer, reason: describeError(error) }, 'failed to dial an unregistered member');
    }
  }
}

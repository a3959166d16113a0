/**
 * Only a home repairs the copies of an account, so one whose home is gone for good needs another even when its user does not ask.
 * This asks in her place, one account after the other; whether and where it moves is decided as for her (rehome.ts). It keeps its
 * preferred node, and goes back when that is well again.
 */
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { Background, type Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Directory } from '../directory/directory.js';
import type { Peer, PeerRecord } from '../members/peer.js';
import type { Registry } from '../members/registry.js';
import type { Witnesses } from '../members/witnesses.js';
import type { Homes } from './homes.js';

export interface LostHomesDeps {
  directory: Pick<Directory, 'homes' | 'homedAt' | 'byId'>;
  registry: Pick<Registry, 'list' | 'get'>;
  homes: Pick<Homes, 'resolve'>;
  witnesses: Pick<Witnesses, 'about'>;
  clock: Clock;
  log: Logger;
}

export interface LostQuestion {
  home: Pick<Peer, 'lostAtMs'> & { record: Pick<PeerRecord, 'state' | 'awayUntil'> };
  /** Since when the coordinator has heard some node without a break; undefined: it hears none. Monotonic, like `nowMs`. */
  hearsSinceMs: number | undefined;
  /** Another node reaches it: it goes on serving and repairing, and only its line to the coordinator is cut. */
  isReached?: boolean;
  nowMs: number;
  /** By the wall clock, as an absence is announced. */
  now: number;
  graceMs: number;
}

const LOOK_MS = 10_000;
/** Each move makes a node read a whole log, and nobody waits for it. */
const PAUSE_MS = 500;

/** Whether a home is waited for no longer. Time in which the coordinator heard nobody says nothing about any node. */
export function isGivenUp({ home, hearsSinceMs, isReached, nowMs, now, graceMs }: LostQuestion): boolean {
  const { state, awayUntil } = home.record;
  if (hearsSinceMs === undefined || nowMs - hearsSinceMs < graceMs) return false;
  if (state === 'revoked') return true;
  if (isReached) return false;
  if (awayUntil !== undefined && now - awayUntil < graceMs) return false;
  return home.lostAtMs !== undefined && nowMs - home.lostAtMs >= graceMs;
}

export class LostHomes implements Part {
  private readonly background: Background;
  private hearsSinceMs: number | undefined;

  constructor(
    private readonly deps: LostHomesDeps,
    private readonly options: { graceMs: number },
  ) {
    this.background = new Background({ log: deps.log });
  }

  async start(): Promise<void> {
    const { clock, log } = this.deps;
    this.background.run('find homes for the accounts of lost nodes', async (signal) => {
      while (!signal.aborted) {
        try {
          await sleep(clock, LOOK_MS, signal);
          await this.look(signal);
        } catch (error) {
          if (!signal.aborted) log.warn({ reason: describeError(error) }, 'lost homes were not replaced; tried again');
        }
      }
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  private async look(signal: AbortSignal): Promise<void> {
    const { registry, directory, clock } = this.deps;
    const peers = registry.list();
    this.hearsSinceMs = peers.some(({ routable }) => routable) ? (this.hearsSinceMs ?? clock.monotonic()) : undefined;
    for (const { record } of peers) {
      if (directory.homes(record.peerId) > 0 && this.isGivenUp(record.peerId)) await this.vacate(record.peerId, signal);
    }
  }

  private async vacate(peer: string, signal: AbortSignal): Promise<void> {
    const { registry, directory, homes, clock } = this.deps;
    for await (const id of directory.homedAt(peer)) {
      const account = await directory.byId(id);
      if (account?.home !== peer) continue;
      const resolved = await homes.resolve(account, registry.get(peer)?.location, () => this.isGivenUp(peer));
      if (resolved.isForbidden) continue;
      // What keeps this one keeps the others: the home is back, or nobody can take them.
      if (resolved.account.home === peer) return;
      await sleep(clock, PAUSE_MS, signal);
    }
  }

  private isGivenUp(peer: string): boolean {
    const { registry, witnesses, clock } = this.deps;
    // Asking at each look keeps their words fresh.
    const isReached = witnesses.about(peer).reach.length > 0;
    const home = registry.get(peer);
    const times = { hearsSinceMs: this.hearsSinceMs, nowMs: clock.monotonic(), now: clock.now() };
    return home !== undefined && isGivenUp({ home, isReached, ...times, ...this.options });
  }
}

/**
 * Tracks the coordinator's active and standby machines. Stores the newest signed coordinator list, shares it with
 * members, and rejects a coordinator of an earlier term. See docs/design/protocol/standby.md.
 */

import {
  exchangeCoordinatorListCall,
  offlineStandbyChangeBufferCalls,
  standbyErrors,
  takeFirstStandbySyncPage,
} from '../../protocol/calls/standby.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { BackgroundTasks } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { KeyValueStore } from '../../protocol/runtime/store/store.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import type { SignedCoordinatorList } from '../../protocol/trust/coordinator-list.js';
import {
  getActiveCoordinatorEntry,
  getStandbyCoordinatorEntry,
  isNewerCoordinatorList,
  isOrWasCoordinatorMachine,
  SOLE_COORDINATOR_MACHINE_NUMBER,
  verifyCoordinatorList,
} from '../../protocol/trust/coordinator-list.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import type { RpcHandler } from '../../protocol/wire/rpc.js';
import { callPeer, defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import { NODE_DATABASE_NAMESPACES } from '../namespaces.js';
import { OfflineStandbyChangeBuffer } from './deposits.js';

const KEY = 'newest';

export interface CoordinatorListTrackerDeps {
  host: Pick<P2pHost, 'handle' | 'openStream' | 'onPeer' | 'connectedPeers' | 'disconnect'>;
  members: Pick<NodeMembershipList, 'network' | 'coordinator' | 'get'>;
  store: KeyValueStore;
  /** Called when a newer coordinator list has been stored, or the coordinator has contacted this node. */
  onFound(): void;
  clock: Clock;
  log: Logger;
}

export class CoordinatorListTracker implements LifecycleService {
  roster: SignedCoordinatorList | undefined;
  /**
   * Serialises updating the coordinator list and storing directory changes for the standby, so that a replaced
   * coordinator cannot add a change after its successor has fetched them.
   */
  private readonly mutex = new Semaphore(1);
  private readonly deposits: OfflineStandbyChangeBuffer;
  private readonly background: BackgroundTasks;
  private failures = 0;
  private release: Cancel | undefined;

  constructor(private readonly deps: CoordinatorListTrackerDeps) {
    this.deposits = new OfflineStandbyChangeBuffer(deps.store);
    this.background = new BackgroundTasks(deps);
  }

  async start(): Promise<void> {
    const { store, members, host } = this.deps;
    const stored = await store.get(NODE_DATABASE_NAMESPACES.roster, KEY);
    this.roster = stored && verifyCoordinatorList(Buffer.from(stored).toString('utf8'), members);
    await this.deposits.start();
    await serveCalls(this.deps, 'standby', this.createHandlers());
    this.release = host.onPeer(({ peer, connected }) => {
      if (connected && this.hasSeats && members.get(peer) !== undefined) this.exchange(peer);
    });
  }

  async stop(): Promise<void> {
    this.release?.();
    await this.background.stop();
  }

  /** Whether the network has or had a standby, so that two machines may use the coordinator's PeerId. */
  get hasSeats(): boolean {
    return this.roster !== undefined && this.roster.active !== SOLE_COORDINATOR_MACHINE_NUMBER;
  }

  isSeat(peer: string): boolean {
    return isOrWasCoordinatorMachine(this.roster, peer);
  }

  /**
   * Returns the addresses at which to dial the coordinator. Alternates between its machines after failures, so that one
   * cannot mask the other.
   */
  addresses(kind: 'addresses' | 'lobby', lastUsed: readonly string[] = []): string[] {
    const active = getActiveCoordinatorEntry(this.roster)?.[kind] ?? [];
    const standby = getStandbyCoordinatorEntry(this.roster)?.[kind] ?? [];
    // A standby does not listen on its lobby (the address for non-members), so all lobby addresses can be dialled
    // together.
    if (kind === 'lobby') return [...new Set([...active, ...standby, ...lastUsed])];
    const other = standby.length > 0 ? standby : lastUsed;
    return [...(this.failures % 2 === 0 && active.length > 0 ? active : other)];
  }

  /** Asks another member for a newer coordinator list. Called after each failed registration. */
  search(): void {
    const peers = this.connectedMembers();
    const peer = peers[this.failures++ % peers.length];
    if (peer !== undefined) this.exchange(peer);
  }

  /**
   * Validates the term in a coordinator's registration response or heartbeat, and stores its coordinator list.
   * @throws `standby/superseded`
   */
  accept({ roster, term }: { roster?: string | undefined; term?: number | undefined }): Promise<void> {
    return this.mutex.run(async () => {
      this.requireTerm(
        roster === undefined ? (term ?? 1) : await this.storeIfNewer(roster, this.deps.members.coordinator),
      );
      this.failures = 0;
    });
  }

  private createHandlers(): RpcHandler[] {
    const { deposits } = this;
    const fenced = <T>(roster: string, peer: string, work: () => Promise<T>) =>
      this.mutex.run(async () => {
        this.requireTerm(await this.storeIfNewer(roster, peer));
        if (peer !== this.deps.members.coordinator && !this.isSeat(peer)) throw standbyErrors('not-enrolled');
        return work();
      });
    return [
      defineRpcHandler(exchangeCoordinatorListCall, async ({ roster }, { peer }) => {
        if (roster !== undefined) await this.mutex.run(() => this.storeIfNewer(roster, peer));
        if (peer === this.deps.members.coordinator) this.deps.onFound();
        // While the coordinator is down, members ask each other every few seconds, and mostly have the same list.
        return roster === this.roster?.token ? {} : { roster: this.roster?.token };
      }),
      defineRpcHandler(offlineStandbyChangeBufferCalls.put, async ({ roster, ...deposit }, { peer }) => {
        await fenced(roster, peer, () => deposits.put(deposit));
        return {};
      }),
      defineRpcHandler(offlineStandbyChangeBufferCalls.collect, async ({ roster, after }, { peer }) => ({
        deposits: await fenced(roster, peer, () => takeFirstStandbySyncPage(deposits.after(after))),
      })),
      defineRpcHandler(offlineStandbyChangeBufferCalls.release, async ({ roster, through }, { peer }) => {
        await fenced(roster, peer, () => deposits.release(through));
        return {};
      }),
    ];
  }

  private requireTerm(term: number): void {
    const highest = this.roster?.term ?? 1;
    if (this.hasSeats && term < highest) throw standbyErrors('superseded', { term: highest });
  }

  /** Stores a signed coordinator list if it is newer than the current one, and returns its term. */
  private async storeIfNewer(token: string, from: string): Promise<number> {
    const { store, members, host, log } = this.deps;
    const before = this.roster;
    const roster = token === before?.token ? before : verifyCoordinatorList(token, members);
    if (!isNewerCoordinatorList(roster, before)) return roster.term;
    await store.commit([{ ns: NODE_DATABASE_NAMESPACES.roster, key: KEY, value: token }]);
    this.roster = roster;
    this.failures = 0;
    log.info({ term: roster.term, seat: roster.active }, "stored a newer list of the coordinator's addresses");
    const isTakeover =
      before !== undefined &&
      roster.term > before.term &&
      (this.hasSeats || before.active !== SOLE_COORDINATOR_MACHINE_NUMBER);
    if (isTakeover && from !== members.coordinator) await host.disconnect(members.coordinator);
    // Push the new coordinator list, because members still registered with the former coordinator would not request it.
    if (isTakeover) for (const peer of this.connectedMembers()) if (peer !== from) this.exchange(peer);
    if (from !== members.coordinator) this.deps.onFound();
    return roster.term;
  }

  private connectedMembers(): string[] {
    return this.deps.host.connectedPeers().filter((peer) => this.deps.members.get(peer) !== undefined);
  }

  private exchange(peer: string): void {
    const { host, log } = this.deps;
    this.background.run('exchange coordinator lists', async (signal) => {
      try {
        const { roster } = await callPeer(
          host,
          peer,
          exchangeCoordinatorListCall,
          { roster: this.roster?.token },
          signal,
        );
        if (roster !== undefined) await this.mutex.run(() => this.storeIfNewer(roster, peer));
      } catch (error) {
        log.debug({ peer, reason: describeError(error) }, 'failed to exchange coordinator lists with a peer');
      }
    });
  }
}

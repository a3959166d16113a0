/**
 * Installs the bundles of subscribed institutions, one at a time. Publishers offer new bundles immediately. Offers can
 * be missed, so members are also queried when they come online and every ten minutes. Idle if there is no subscription.
 */
import type { ToolOrDataBundleOfferMode, ToolOrDataBundleOfferResponse } from '../../../protocol/calls/bundles.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { PublishedToolOrDataBundle } from '../../../protocol/trust/bundle.js';
import { TOOL_AND_DATA_BUNDLES_PER_NODE_MAX } from '../../../protocol/wire/limits.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import type {
  BundleDiscoveryPeerInfo,
  ToolAndDataBundleDiscovery,
  ToolAndDataBundlePeerClient,
  ToolOrDataBundleWithHolders,
} from './discovery.js';
import type { StoredToolOrDataBundle, ToolAndDataBundleStore } from './held.js';
import {
  type BundleInstallProgressListener,
  isPermanentBundleInstallError,
  type ToolOrDataBundleInstaller,
  type ToolOrDataBundleInstallResult,
} from './installer.js';
import {
  getBundleSkipReasons,
  type ToolOrDataBundleSubscription,
  toolOrDataBundleSubscriptionSchema,
} from './selection.js';

const SEARCH_MS = 10 * 60_000;
/** Polling interval while this node drains. A drain can be cancelled, and no event reports that. */
const DRAINING_MS = 30_000;
const RETRY = { firstMs: 500, mostMs: SEARCH_MS };
/** Number of consecutive failures after which a bundle is reported as skipped. It is still retried. */
const FAILURES_MAX = 5;

interface Candidate {
  bundle: ToolOrDataBundleWithHolders;
  done?: ToolOrDataBundleInstallResult;
  error?: string;
  isRefused?: boolean;
  failures: number;
  /** Monotonic time of the next installation attempt. */
  retryAt: number;
}

export interface SubscribedToolOrDataBundle {
  id: string;
  name: string;
  bytes: number;
  state: ToolOrDataBundleInstallResult['state'] | 'waiting' | 'skipped';
  notes: string[];
}

export interface ToolAndDataSubscriptionStatus extends Omit<ToolOrDataBundleSubscription, 'removed'> {
  usedBytes: number;
  bundles: SubscribedToolOrDataBundle[];
}

export interface ToolAndDataBundleSubscriberDeps {
  store: Pick<KeyValueStore, 'iterate' | 'commit'>;
  held: Pick<ToolAndDataBundleStore, 'all' | 'get'>;
  installer: Pick<ToolOrDataBundleInstaller, 'install' | 'abandon' | 'problemOf'>;
  discovery: Pick<ToolAndDataBundleDiscovery, 'search' | 'isRevoked'>;
  peers: Pick<ToolAndDataBundlePeerClient, 'list' | 'onChange'>;
  /** Whether this node is serving, as opposed to draining. */
  isServing(): boolean;
  clock: Clock;
  log: Logger;
}

interface ActiveSubscription {
  subscription: ToolOrDataBundleSubscription;
  candidates: Map<string, Candidate>;
  /** Aborts the current download when the administrator changes or removes the subscription. */
  cancel: AbortController;
}

export class ToolAndDataBundleSubscriber implements LifecycleService {
  readonly progress = new Listeners<Parameters<BundleInstallProgressListener>[0]>();
  private readonly followed = new Map<string, ActiveSubscription>();
  /** Serialises changes to subscriptions, so that none is based on one that is being replaced or deleted. */
  private readonly saving = new Semaphore(1);
  private readonly changes = new Listeners();
  private readonly background: BackgroundTasks;
  private readonly installing: WakeupSignal;
  private readonly searching: WakeupSignal;
  private current: { id: string; doneBytes: number } | undefined;
  /** When to query each online member for bundles next. */
  private queried = new Map<string, { nextAt: number; failures: number }>();

  constructor(private readonly deps: ToolAndDataBundleSubscriberDeps) {
    this.background = new BackgroundTasks(deps);
    this.installing = new WakeupSignal(deps.clock);
    this.searching = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    for await (const [, value] of this.deps.store.iterate(NODE_DATABASE_NAMESPACES.subscriptions)) {
      this.follow(toolOrDataBundleSubscriptionSchema.parse(parseStoredJson(value)));
    }
    const { peers, clock } = this.deps;
    this.background.repeat('look for subscribed bundles', {
      clock,
      wakeup: this.searching,
      wakeOn: [(wake) => peers.onChange(wake)],
      pass: (signal) => this.searchDue(signal),
    });
    this.background.repeat('install subscribed bundles', {
      clock,
      wakeup: this.installing,
      pass: () => this.installNext(),
    });
  }

  async stop(): Promise<void> {
    for (const { cancel } of this.followed.values()) cancel.abort(new Error('the node is stopping'));
    await this.background.stop();
  }

  /**
   * Saves a subscription, replacing any earlier one to the institution. `found` lists the bundles that members have
   * now.
   */
  async subscribe(
    terms: Omit<ToolOrDataBundleSubscription, 'removed'>,
    found: readonly ToolOrDataBundleWithHolders[],
  ): Promise<void> {
    await this.saving.run(async () => {
      const subscription = { ...terms, removed: this.followed.get(terms.institution)?.subscription.removed ?? [] };
      await this.save(subscription);
      this.follow(subscription);
    });
    this.addCandidates(found);
    this.searching.wake();
  }

  /** Removes a subscription and retains its installed bundles. Returns false if there was no such subscription. */
  async unsubscribe(institution: string): Promise<boolean> {
    const followed = await this.saving.run(async () => {
      const known = this.followed.get(institution);
      if (known === undefined) return undefined;
      await this.deps.store.commit([{ ns: NODE_DATABASE_NAMESPACES.subscriptions, key: institution, delete: true }]);
      this.followed.delete(institution);
      return known;
    });
    if (followed === undefined) return false;
    followed.cancel.abort(new Error('the subscription has ended'));
    this.changes.tell();
    for (const { bundle } of followed.candidates.values()) await this.deps.installer.abandon(bundle);
    return true;
  }

  /** Prevents all subscriptions from reinstalling a bundle that the administrator removes. */
  async exclude({ id }: StoredToolOrDataBundle): Promise<void> {
    await this.saving.run(async () => {
      for (const followed of this.followed.values()) {
        const removed = [...new Set([...followed.subscription.removed, id])].slice(-TOOL_AND_DATA_BUNDLES_PER_NODE_MAX);
        await this.save({ ...followed.subscription, removed });
        followed.subscription.removed = removed;
      }
    });
  }

  /**
   * Re-evaluates all candidate bundles after a bundle is removed, which frees space under the subscription's size limit
   * and may resolve a conflict.
   */
  reconsider(): void {
    for (const { candidates } of this.followed.values()) {
      this.addCandidates(
        [...candidates.values()].map(({ bundle }) => bundle),
        true,
      );
    }
  }

  statuses(): ToolAndDataSubscriptionStatus[] {
    return [...this.followed.values()].map((followed) => this.getStatus(followed));
  }

  /** Resolves when none of the institution's bundles is waiting to be installed. */
  async settled(institution: string, signal: AbortSignal): Promise<void> {
    const isWaiting = (followed?: ActiveSubscription) =>
      followed && this.getStatus(followed).bundles.some(({ state }) => state === 'waiting');
    while (isWaiting(this.followed.get(institution))) await this.changes.next(signal);
  }

  /** Responds to a member that offers verified bundles. An offer installs only what a subscription already allows. */
  async respond(
    offered: readonly PublishedToolOrDataBundle[],
    mode: ToolOrDataBundleOfferMode,
    peer: string,
  ): Promise<ToolOrDataBundleOfferResponse> {
    const { held, installer, isServing } = this.deps;
    if (!isServing()) return { bundles: [], receivedBytes: 0 };
    const available = offered.map((one) => ({ ...one, holders: new Set([peer]) }));
    if (mode !== 'preview') this.addCandidates(available, mode === 'offer');
    const known = [...this.followed.values()].flatMap((followed) => this.getStatus(followed, available).bundles);
    const bundles: ToolOrDataBundleOfferResponse['bundles'] = [];
    for (const id of new Set(offered.map((one) => one.id))) {
      const own = known.filter((one) => one.id === id);
      const record = held.get(id);
      if (own.some(({ state }) => state === 'waiting')) bundles.push({ id, state: 'wanted' });
      else if (record && (await installer.problemOf(record)))
        bundles.push({ id, state: 'refused', reason: "The member's copy of the bundle has been modified." });
      else if (record || own.some(({ state }) => state === 'present')) bundles.push({ id, state: 'held' });
      else if (own[0]) bundles.push({ id, state: 'refused', reason: own[0].notes.join(' ').slice(0, 500) });
    }
    return { bundles, receivedBytes: this.current?.doneBytes ?? 0 };
  }

  private follow(subscription: ToolOrDataBundleSubscription): void {
    this.followed.get(subscription.institution)?.cancel.abort(new Error('the subscription has changed'));
    this.followed.set(subscription.institution, { subscription, candidates: new Map(), cancel: new AbortController() });
  }

  private save(subscription: ToolOrDataBundleSubscription): Promise<void> {
    const value = JSON.stringify(subscription);
    return this.deps.store.commit([
      { ns: NODE_DATABASE_NAMESPACES.subscriptions, key: subscription.institution, value },
    ]);
  }

  /**
   * Adds bundles to install, smallest first so that tools do not wait behind a genome. `resetAttempts` clears their
   * failure counts and retry delays.
   */
  private addCandidates(bundles: readonly ToolOrDataBundleWithHolders[], resetAttempts = false): void {
    for (const bundle of smallestFirst(bundles)) {
      const candidates = this.followed.get(bundle.institution)?.candidates;
      const known = candidates?.get(bundle.id);
      if (candidates === undefined || (known === undefined && candidates.size >= TOOL_AND_DATA_BUNDLES_PER_NODE_MAX))
        continue;
      const merged = { ...bundle, holders: new Set([...bundle.holders, ...(known?.bundle.holders ?? [])]) };
      const keepsOutcome = !resetAttempts || this.current?.id === bundle.id || this.deps.held.get(bundle.id);
      if (known && keepsOutcome) known.bundle = merged;
      else candidates.set(bundle.id, { bundle: merged, failures: 0, retryAt: 0 });
    }
    this.installing.wake();
  }

  /** Returns the candidate bundles that remain to be installed, and the reasons why the others are skipped. */
  private select({ subscription, candidates }: ActiveSubscription, more: readonly ToolOrDataBundleWithHolders[] = []) {
    const { held, discovery } = this.deps;
    const { institution } = subscription;
    const added = smallestFirst(more).filter((one) => one.institution === institution && !candidates.has(one.id));
    const all = [
      ...candidates.values(),
      ...added.map((bundle): Candidate => ({ bundle, failures: 0, retryAt: 0 })),
    ].filter(({ bundle }) => !discovery.isRevoked(bundle));
    const open = all.filter(({ bundle, done, isRefused }) => !done && !isRefused && !held.get(bundle.id));
    // Sort repeatedly failing bundles last, so that they do not use up the subscription's size limit ahead of
    // installable ones.
    open.sort((a, b) => Number(a.failures >= FAILURES_MAX) - Number(b.failures >= FAILURES_MAX));
    const paid = held.all().filter(({ installed }) => installed?.subscription === institution);
    const usedBytes = paid.reduce((sum, { bytes }) => sum + bytes, 0);
    const refusals = getBundleSkipReasons(
      subscription,
      usedBytes,
      open.map(({ bundle }) => bundle),
    );
    return { all, usedBytes, refusals, wanted: open.filter(({ bundle }) => !refusals.has(bundle.id)) };
  }

  private getStatus(
    followed: ActiveSubscription,
    more?: readonly ToolOrDataBundleWithHolders[],
  ): ToolAndDataSubscriptionStatus {
    const { removed: _, ...terms } = followed.subscription;
    const { all, usedBytes, refusals } = this.select(followed, more);
    const draining = this.deps.isServing() ? undefined : 'This node is draining.';
    const stateOf = ({
      bundle: { id },
      done,
      error,
      isRefused,
      failures,
    }: Candidate): Pick<SubscribedToolOrDataBundle, 'state' | 'notes'> => {
      if (this.current?.id === id) return { state: 'waiting', notes: [] };
      if (done || this.deps.held.get(id)) return done ?? { state: 'installed', notes: [] };
      const reason = refusals.get(id) ?? (isRefused || failures >= FAILURES_MAX ? error : draining);
      return reason ? { state: 'skipped', notes: [reason] } : { state: 'waiting', notes: error ? [error] : [] };
    };
    const bundles = all.map((one) => ({
      id: one.bundle.id,
      name: one.bundle.name,
      bytes: one.bundle.bytes,
      ...stateOf(one),
    }));
    return { ...terms, usedBytes, bundles };
  }

  private async searchDue(signal: AbortSignal): Promise<NextPass> {
    const { peers, clock } = this.deps;
    const nextAt = ({ peer }: BundleDiscoveryPeerInfo) => this.queried.get(peer)?.nextAt ?? 0;
    const members = this.followed.size > 0 ? peers.list() : [];
    // Forget members that went offline, so that they are queried as soon as they return.
    const up = new Set(members.map(({ peer }) => peer));
    this.queried = new Map([...this.queried].filter(([peer]) => up.has(peer)));
    // To limit traffic in a large network, only connected peers and the publishers are queried repeatedly.
    const watched = members.filter(
      (one) => !this.queried.has(one.peer) || one.isConnected || this.followed.has(one.institution),
    );
    const due = watched.filter((one) => nextAt(one) <= clock.monotonic());
    const silent: BundleDiscoveryPeerInfo[] = [];
    for (const followed of due.length > 0 ? [...this.followed.values()] : []) {
      silent.push(...(await this.search(followed, due, signal)));
    }
    for (const member of due) {
      const failures = silent.includes(member) ? (this.queried.get(member.peer)?.failures ?? 0) + 1 : 0;
      const pauseMs = failures > 0 ? getExponentialDelayMs(failures, RETRY) : SEARCH_MS;
      this.queried.set(member.peer, { nextAt: clock.monotonic() + pauseMs, failures });
    }
    const waitMs = Math.max(0, Math.min(...watched.map(nextAt)) - clock.monotonic());
    return watched.length > 0 ? waitMs : 'idle';
  }

  /**
   * Queries `members` for a subscription's bundles, and returns the members that did not respond. Withdrawn bundles are
   * dropped, so that they no longer count towards its size limit.
   */
  private async search(
    { subscription, candidates }: ActiveSubscription,
    members: BundleDiscoveryPeerInfo[],
    signal: AbortSignal,
  ) {
    const before = new Set([...candidates.values()].map(({ bundle }) => bundle));
    const { bundles, silent } = await this.deps.discovery.search(subscription.institution, signal, members);
    const responded = members.filter((member) => !silent.includes(member));
    for (const { holders } of before) for (const { peer } of responded) holders.delete(peer);
    this.addCandidates(bundles);
    for (const candidate of bundles.flatMap(({ id }) => candidates.get(id) ?? [])) candidate.retryAt = 0;
    for (const [id, { bundle }] of candidates) {
      if (bundle.holders.size > 0 || this.current?.id === id) continue;
      candidates.delete(id);
      await this.deps.installer.abandon(bundle);
    }
    return silent;
  }

  private async installNext(): Promise<NextPass> {
    const { clock, isServing } = this.deps;
    this.changes.tell();
    const [next] = [...this.followed.values()]
      .flatMap((followed) => this.select(followed).wanted.map((candidate) => ({ followed, candidate })))
      .sort((a, b) => a.candidate.retryAt - b.candidate.retryAt);
    if (next === undefined) return 'idle';
    if (!isServing()) return DRAINING_MS;
    const waitMs = next.candidate.retryAt - clock.monotonic();
    if (waitMs > 0) return waitMs;
    await this.install(next.followed, next.candidate);
    return 'again';
  }

  private async install(followed: ActiveSubscription, candidate: Candidate): Promise<void> {
    const { subscription, cancel } = followed;
    const { installer, peers, clock, log } = this.deps;
    const { bundle } = candidate;
    const { all, refusals } = this.select(followed);
    const current = { id: bundle.id, doneBytes: 0 };
    this.current = current;
    try {
      // Delete the partial downloads of bundles that no longer fit the subscription's size limit, to free their disk
      // space.
      for (const one of all) if (refusals.has(one.bundle.id) && one.failures > 0) await installer.abandon(one.bundle);
      candidate.done = await installer.install({
        bundle,
        sources: peers.list().filter(({ peer }) => bundle.holders.has(peer)),
        allowCode: subscription.allowCode,
        allowShadowing: false,
        programs: subscription.programs,
        subscription: subscription.institution,
        onProgress: (progress) => {
          current.doneBytes = progress.doneBytes;
          this.progress.tell(progress);
        },
        signal: cancel.signal,
      });
    } catch (error) {
      if (cancel.signal.aborted) return;
      candidate.error = describeError(error);
      candidate.isRefused = isPermanentBundleInstallError(error);
      candidate.failures += 1;
      candidate.retryAt = clock.monotonic() + getExponentialDelayMs(candidate.failures, RETRY);
      log.warn({ bundle: bundle.id, reason: candidate.error }, 'failed to install a subscribed bundle');
    } finally {
      this.current = undefined;
    }
  }
}

function smallestFirst(bundles: readonly ToolOrDataBundleWithHolders[]): ToolOrDataBundleWithHolders[] {
  return [...bundles].sort((a, b) => a.bytes - b.bytes);
}

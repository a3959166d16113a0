/**
 * This folder tracks the member nodes: admission, presence, location and routing.
 * This file is the registry of each member's state, reachability and load. The last boot, state, addresses and
 * report are persisted. Presence is held only in memory, so it is unknown after a restart until nodes register.
 */

import type { AccountLogHead } from '../../protocol/calls/register.js';
import type { StopReport } from '../../protocol/calls/stop-report.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, type KeyValueWriteOp, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';
import { startSupervisedTimer } from '../../protocol/runtime/waiting/supervised-loop.js';
import type { MemberDeparture } from '../../protocol/trust/credential.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { coordinatorErrors } from '../errors.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { RegisteringNodeKnownStatus } from './admission.js';
import { reconcileDrainedRecord, withRecoveredDeparture } from './departure-rules.js';
import { isReportDue } from './last-report.js';
import type { LatLon } from './location.js';
import { EventLoopLagTracker } from './loop-lateness.js';
import {
  applyReceiptToRecord,
  applyRegistrationToRecord,
  assertPeerTransition,
  type CoordinatorPeerView,
  createInitialPublicUrlCheck,
  createPeerRecord,
  getLastNodeReport,
  type OperatorNodeListEntry,
  PEER_STATE_TRANSITIONS,
  type PeerLoad,
  type PeerRecord,
  type PeerRegistrationInfo,
  type PeerState,
  type PublicUrlCheckResult,
  peerRecordSchema,
  toOperatorNodeList,
  withPeerState,
} from './peer.js';
import { createPeerEntry, type PeerEntry, toPeerView, updatePeerPresence } from './peer-entry.js';
import type { PeerPresenceTimingRules } from './presence.js';
import { type PeerRecordChange, PeerRecordWriter } from './record-writer.js';
import { isNodeFull, toUserRoutingCandidateNode, type UserRoutingCandidateNode } from './routing.js';
import { applyEndToRecord, getShownReason, getShownStatus, type MemberEnd } from './shown-status.js';

const SWEEP_MS = 250;

export interface MemberNodeRegistryOptions
  extends Omit<PeerPresenceTimingRules, 'loopLateMs' | 'lagMs' | 'startedAtMs'> {
  peersMax: number;
}

export class MemberNodeRegistry {
  private readonly peers = new Map<string, PeerEntry>();
  private readonly listeners = new Listeners<CoordinatorPeerView>();
  private cancelSweep: Cancel | undefined;
  private unsubscribe: (() => void) | undefined;
  private readonly lateness: EventLoopLagTracker;
  private readonly writer: PeerRecordWriter;
  /** When the registry started. Monotonic, like all durations here, because the wall clock can be changed. */
  startedAtMs = 0;

  constructor(
    private readonly deps: {
      store: KeyValueStore;
      /**
       * Store access that does not advance the coordinator's write counter, used to save the write counters that nodes
       * report. These counters detect a restore from backup; see protocol/runtime/store/lineage.ts.
       */
      uncounted?: Pick<KeyValueStore, 'commit'>;
      clock: Clock;
      log: Logger;
      members: NodeMembershipList;
      locate?: (record: PeerRecord) => LatLon | undefined;
    },
    private readonly options: MemberNodeRegistryOptions,
  ) {
    this.lateness = new EventLoopLagTracker(deps.clock, SWEEP_MS);
    this.writer = new PeerRecordWriter(deps);
  }

  async start(): Promise<void> {
    this.startedAtMs = this.deps.clock.monotonic();
    for await (const [peerId, value] of this.deps.store.iterate(COORDINATOR_STORE_NAMESPACES.peers)) {
      this.put(peerId, peerRecordSchema.parse(parseStoredJson(value)));
    }
    for (const entry of this.peers.values()) this.updatePresence(entry);
    this.sync([...this.peers.keys(), ...this.deps.members.list().map((credential) => credential.peerId)]);
    this.unsubscribe = this.deps.members.onChange(({ peers }) => this.sync(peers));
    this.lateness.begin();
    const timer = { clock: this.deps.clock, logger: this.deps.log, intervalMs: SWEEP_MS };
    this.cancelSweep = startSupervisedTimer('detect silent members', timer, () => this.sweep());
  }

  async stop(): Promise<void> {
    this.cancelSweep?.();
    this.unsubscribe?.();
  }

  get(peerId: string): CoordinatorPeerView | undefined {
    const entry = this.peers.get(peerId);
    return entry && this.view(entry);
  }

  /** Returns all peers, ordered by node number. */
  list(): CoordinatorPeerView[] {
    return [...this.peers.values()]
      .sort((a, b) => a.record.nodeNumber - b.record.nodeNumber)
      .map((entry) => this.view(entry));
  }

  rows(): OperatorNodeListEntry[] {
    return toOperatorNodeList(this.list());
  }

  /**
   * Finds a peer by PeerId or by a unique name.
   * @throws `coordinator/no-such-peer`, `coordinator/peer-ambiguous`
   */
  find(nameOrId: string): CoordinatorPeerView {
    const byId = this.get(nameOrId);
    if (byId) return byId;
    const named = this.list().filter((peer) => peer.record.name === nameOrId && peer.record.state !== 'revoked');
    if (named.length > 1) {
      const members = named.map(({ record, presence }) => `${record.peerId} (${presence})`).join(', ');
      throw coordinatorErrors('peer-ambiguous', { peer: nameOrId, members });
    }
    const [only] = named;
    if (only === undefined) throw coordinatorErrors('no-such-peer', { peer: nameOrId });
    return only;
  }

  /**
   * Returns the operations that store a new member's record, for the batch with its credential.
   * @throws `coordinator/too-many-peers`
   */
  memberOps(member: { peerId: string; name: string; nodeNumber: number }): KeyValueWriteOp[] {
    const before = this.peers.get(member.peerId)?.record;
    if (before === undefined && this.peers.size >= this.options.peersMax) {
      throw coordinatorErrors('too-many-peers', { max: this.options.peersMax });
    }
    return [this.writer.op({ ...(before ?? createPeerRecord(member.peerId, this.deps.clock.now())), ...member })];
  }

  admissionRecord(peerId: string, live: boolean): RegisteringNodeKnownStatus | undefined {
    const revoked = this.deps.members.revocationOf(peerId) !== undefined;
    const credential = this.deps.members.get(peerId)?.credential;
    const entry = this.peers.get(peerId);
    if (entry === undefined || (credential === undefined && !revoked)) return undefined;
    return {
      revoked,
      credentialExpiresAtMs: credential?.expiresAt ?? 0,
      last: entry.record.last,
      live,
      reachable: entry.url.verified,
      reachableReason: entry.url.reason,
    };
  }

  /**
   * Persists an admitted registration. This must finish before the peer is welcomed, or its boot number could be
   * reused.
   */
  async admitted(peerId: string, hello: PeerRegistrationInfo, resumed: boolean): Promise<void> {
    const entry = this.requireEntry(peerId);
    const register: PeerRecordChange = (record) => applyRegistrationToRecord(record, hello, resumed);
    const unstage = this.writer.stage(peerId, (record) => (record.state === 'revoked' ? record : register(record)));
    try {
      // Write the node's new boot number and state atomically; otherwise a reconnect would resume the state from before
      // its restart.
      await this.deps.store.commit([this.writer.op(entry.record)]);
    } finally {
      unstage();
    }
    const before = entry.record;
    const record = register(before);
    if (record.publicUrl !== before.publicUrl) entry.url = createInitialPublicUrlCheck(record.publicUrl);
    this.setRecord(entry, record);
    entry.heard = { open: true, lastHeardMs: this.deps.clock.monotonic(), lagMs: hello.lagMs };
    entry.resumedAtMs = undefined;
    if (!resumed) {
      entry.load = undefined;
      entry.drainAnnounced = false;
    }
    this.review(entry);
  }

  /** Imports the record of a member that has registered only with the coordinator's other machine. */
  async registeredElsewhere(record: PeerRecord): Promise<void> {
    const entry = this.peers.get(record.peerId);
    if (entry?.record.state !== 'joined') return;
    this.setRecord(entry, record);
    this.reconcileReceipt(entry);
    await this.deps.store.commit([this.writer.op(entry.record)]);
    this.emit(entry);
  }

  /** Processes a heartbeat from the registration stream. Out-of-order heartbeats are ignored. */
  heard(
    peerId: string,
    load: PeerLoad,
    more: {
      publicUrl: string | null;
      signInUrl?: string | undefined;
      signUp?: PeerRecord['signUp'];
      logPartners: readonly string[];
      mark?: number | undefined;
    },
  ): void {
    const entry = this.requireEntry(peerId);
    if (entry.load !== undefined && load.sequence <= entry.load.sequence) return;
    entry.heard = { open: true, lastHeardMs: this.deps.clock.monotonic(), lagMs: load.lagMs };
    const previous = entry.load;
    entry.load = load;
    const now = this.deps.clock.now();
    entry.fullSince = isNodeFull(load) ? (entry.fullSince ?? now) : undefined;
    if (isReportDue(entry.record.report, previous?.risk, load.risk, now)) this.saveReport(entry);
    if (entry.location === undefined) entry.estimatedLocation = this.deps.locate?.(entry.record);
    entry.logPartners = more.logPartners;
    if (entry.record.end !== undefined) {
      entry.record = { ...entry.record, end: undefined };
      this.writer.persist(entry.record, this.deps.uncounted);
    }
    if (more.publicUrl !== entry.record.publicUrl) {
      entry.record = { ...entry.record, publicUrl: more.publicUrl };
      entry.url = createInitialPublicUrlCheck(more.publicUrl);
      this.writer.persist(entry.record);
    }
    if (more.signInUrl !== entry.record.signInUrl) {
      entry.record = { ...entry.record, signInUrl: more.signInUrl };
      this.writer.persist(entry.record);
    }
    if (more.signUp !== undefined && JSON.stringify(more.signUp) !== JSON.stringify(entry.record.signUp)) {
      entry.record = { ...entry.record, signUp: more.signUp };
      this.writer.persist(entry.record, this.deps.uncounted);
    }
    const { last } = entry.record;
    if (more.mark !== undefined && last?.mark !== undefined && more.mark > last.mark) {
      entry.record = { ...entry.record, last: { ...last, mark: more.mark } };
      this.writer.persist(entry.record, this.deps.uncounted);
    }
    // Only the coordinator declares a node drained, so a node's own claim counts as draining.
    const next = load.state === 'drained' || entry.drainAnnounced ? 'draining' : load.state;
    // A heartbeat cannot take a node out of the drained state.
    const isDrained = entry.record.state === 'drained';
    if (
      !isDrained &&
      next !== entry.record.state &&
      PEER_STATE_TRANSITIONS[entry.record.state].includes(next) &&
      next !== 'joining'
    ) {
      this.transition(entry, next);
    }
    this.review(entry);
  }

  /** Records that the registration stream closed. The caller then redials once and calls `redialed`. */
  closed(peerId: string): void {
    const entry = this.peers.get(peerId);
    if (entry === undefined || !entry.heard.open) return;
    entry.heard = { ...entry.heard, open: false, closedAtMs: this.deps.clock.monotonic(), redialed: undefined };
    this.saveReport(entry);
    this.review(entry);
  }

  redialed(peerId: string, answer: 'answered' | 'refused'): void {
    const entry = this.peers.get(peerId);
    // Disconnecting a dead node also triggers a redial, which must not restart the `deadMs` timer.
    if (entry === undefined || entry.heard.open || entry.presence === 'dead') return;
    entry.heard = { ...entry.heard, redialed: answer };
    this.review(entry);
  }

  urlChecked(peerId: string, publicUrl: string | null, check: PublicUrlCheckResult): void {
    const entry = this.peers.get(peerId);
    if (entry === undefined || entry.record.publicUrl !== publicUrl) return;
    const { verified, hasStopped, failedAt = this.deps.clock.now() } = entry.url;
    entry.url = check.verified ? check : { ...check, failedAt, hasStopped: verified || hasStopped === true };
    this.emit(entry);
  }

  /** Marks a peer as draining when it announces a drain, without waiting for its heartbeat. */
  draining(peerId: string): void {
    const entry = this.requireEntry(peerId);
    entry.drainAnnounced = true;
    if (entry.record.state !== 'draining') this.transition(entry, 'draining');
    this.emit(entry);
  }

  /** Clears the drain announcement. The next heartbeat sets the peer's state. */
  drainCancelled(peerId: string): void {
    this.requireEntry(peerId).drainAnnounced = false;
  }

  /** Durably records a temporary absence until `awayUntil` (Unix milliseconds). A restart of the node clears it. */
  async goesAway(peerId: string, awayUntil: number): Promise<void> {
    const entry = this.requireEntry(peerId);
    entry.record = { ...entry.record, awayUntil };
    entry.awaySinceMs = this.deps.clock.monotonic();
    await this.deps.store.commit([this.writer.op(entry.record)]);
    this.updatePresence(entry);
    this.deps.log.info({ peer: peerId, name: entry.record.name, awayUntil }, 'peer announced a temporary absence');
    this.emit(entry);
  }

  /** Durably records an orderly stop, unless the report is from another start than the registered one. */
  async stopped(peerId: string, boot: number, waiting: StopReport): Promise<void> {
    const entry = this.requireEntry(peerId);
    if (entry.record.last?.boot !== boot) return;
    entry.record = { ...entry.record, stop: { at: this.deps.clock.now(), waiting } };
    await this.deps.store.commit([this.writer.op(entry.record)]);
    this.deps.log.info({ peer: peerId, name: entry.record.name, waiting }, 'peer reported that it is stopping');
    this.review(entry);
  }

  /** Records how other members saw a peer's process end, unless the coordinator still hears the peer. */
  ended(peerId: string, end: MemberEnd): void {
    const entry = this.peers.get(peerId);
    if (entry === undefined || entry.presence === 'alive') return;
    const record = applyEndToRecord(entry.record, end, this.deps.clock.now());
    if (record === entry.record) return;
    entry.record = record;
    this.writer.persist(record, this.deps.uncounted);
    this.review(entry);
  }

  /**
   * Returns the operation that marks a peer drained, to commit at once with its receipt. Call `done` after the commit,
   * or `abandon` if it failed. `done` returns false if the peer restarted or stopped draining meanwhile.
   * `receiptBoot` is the boot number in a receipt that the coordinator's other machine has issued.
   */
  drainedOp(
    peerId: string,
    receipt: string,
    receiptBoot?: number,
  ): { op: KeyValueWriteOp; done: () => boolean; abandon: () => void } {
    const entry = this.requireEntry(peerId);
    assertPeerTransition(entry.record.state, 'drained');
    const issued = { receipt, leftAt: this.deps.clock.now(), boot: entry.record.last?.boot };
    const change: PeerRecordChange = (record) => applyReceiptToRecord({ ...record, receiptBoot }, issued);
    const abandon = this.writer.stage(peerId, change);
    const done = () => {
      abandon();
      this.setRecord(entry, change(entry.record));
      this.reconcileReceipt(entry);
      this.review(entry);
      return entry.record.receipt === receipt;
    };
    return { op: this.writer.op(entry.record), done, abandon };
  }

  /** Durably stores the latest report of a peer that is about to be revoked. A drained one has nothing to lose. */
  saveLastReport(peerId: string): Promise<void> {
    const peer = this.view(this.requireEntry(peerId));
    return this.amend(peerId, { report: getLastNodeReport(peer), isLossDismissed: peer.record.state === 'drained' });
  }

  saveHeads(peerId: string, heads: AccountLogHead[]): Promise<void> {
    return this.amend(peerId, { heads: heads.length > 0 ? heads : undefined });
  }

  dismissLoss(peerId: string): Promise<void> {
    return this.amend(peerId, { isLossDismissed: true, heads: undefined });
  }

  /** Forgets an orderly stop, after which the peer may have run again without this record showing it. */
  forgetStop(peerId: string): void {
    const entry = this.requireEntry(peerId);
    entry.record = { ...entry.record, stop: undefined };
    this.writer.persist(entry.record);
    this.review(entry);
  }

  /** Marks a peer as drained on the evidence of its credential. After a crash, the departure is recovered again. */
  recoverDeparture(peerId: string, departure: MemberDeparture): void {
    const entry = this.requireEntry(peerId);
    this.setRecord(entry, withRecoveredDeparture(entry.record, departure));
    this.writer.persist(entry.record);
    this.review(entry);
  }

  /**
   * Returns a drained peer to the draining state, because the data that it holds no longer matches its drain receipt.
   */
  drainReopened(peerId: string): void {
    const entry = this.requireEntry(peerId);
    if (entry.record.state !== 'drained') return;
    entry.drainAnnounced = true;
    this.transition(entry, 'draining');
    this.emit(entry);
  }

  /** Records that a user was routed to a node. Until arrival, the user counts as `weight` queued jobs (default 1). */
  assigned(peerId: string, account: string, weight?: number): void {
    this.peers.get(peerId)?.expected.add(account, weight);
  }

  arrived(peerId: string, account: string): void {
    this.peers.get(peerId)?.expected.arrived(account);
  }

  /**
   * Returns all nodes as routing input. If `partnersOf` is given, that node's log partners are marked with `hasLog`.
   */
  routingNodes(partnersOf?: string): UserRoutingCandidateNode[] {
    const partners = partnersOf === undefined ? undefined : this.peers.get(partnersOf)?.logPartners;
    return this.list().map((peer) => toUserRoutingCandidateNode(peer, partners));
  }

  /** This process's current event loop lag. */
  get loopLateMs(): number {
    return this.lateness.ms;
  }

  onChange(listener: (peer: CoordinatorPeerView) => void): () => void {
    return this.listeners.add(listener);
  }

  /** Durably stores fields on which no node relies, so that the write counter does not advance. */
  private amend(peerId: string, fields: Partial<PeerRecord>): Promise<void> {
    const entry = this.requireEntry(peerId);
    entry.record = { ...entry.record, ...fields };
    return (this.deps.uncounted ?? this.deps.store).commit([this.writer.op(entry.record)]);
  }

  private saveReport(entry: PeerEntry): void {
    entry.record = { ...entry.record, report: getLastNodeReport(this.view(entry)) };
    this.writer.persist(entry.record, this.deps.uncounted);
  }

  private sweep(): void {
    this.lateness.tick();
    // A change of presence is announced only once, so one listener's error must not keep it from the others.
    const errors: unknown[] = [];
    for (const entry of this.peers.values()) {
      const { presence, status } = entry;
      this.updatePresence(entry);
      entry.expected.forgetOld();
      if (entry.presence !== presence || entry.status !== status)
        this.listeners.tell(this.view(entry), (error) => errors.push(error));
    }
    if (errors.length > 0) throw errors[0];
  }

  /** Works out a changed peer's presence, and tells the listeners. */
  private review(entry: PeerEntry): void {
    this.updatePresence(entry);
    this.emit(entry);
  }

  private updatePresence(entry: PeerEntry): void {
    const { startedAtMs, loopLateMs } = this;
    updatePeerPresence(entry, this.deps.clock, { ...this.options, startedAtMs, loopLateMs });
    this.updateStatus(entry);
  }

  private updateStatus(entry: PeerEntry): void {
    const peer = this.view(entry);
    const { status: from } = entry;
    const status = getShownStatus(peer);
    entry.status = status;
    // A change between two states has its own line in the log.
    if (from === undefined || from === status || (from in PEER_STATE_TRANSITIONS && status === peer.record.state))
      return;
    const { peerId, name } = peer.record;
    this.deps.log.info({ peer: peerId, name, status, reason: getShownReason(peer) }, 'peer status changed');
  }

  /** Updates the peers' records from the member list. */
  private sync(peerIds: readonly string[]): void {
    for (const peerId of peerIds) {
      const credential = this.deps.members.get(peerId)?.credential;
      const revoked = this.deps.members.revocationOf(peerId) !== undefined;
      const before = this.peers.get(peerId);
      if (credential === undefined && !revoked) continue;
      const entry = before ?? this.put(peerId, createPeerRecord(peerId, this.deps.clock.now()));
      if (credential) {
        const { name, nodeNumber, location } = credential;
        entry.record = { ...entry.record, name, nodeNumber };
        entry.location = location ?? undefined;
      }
      if (revoked && entry.record.state !== 'revoked') this.transition(entry, 'revoked');
      this.reconcileReceipt(entry);
      this.review(entry);
    }
  }

  private reconcileReceipt(entry: PeerEntry): void {
    const departure = this.deps.members.get(entry.record.peerId)?.credential.departure;
    const record = reconcileDrainedRecord(entry.record, departure);
    if (record === entry.record) return;
    if (record.state !== 'drained') entry.drainAnnounced = false;
    if (record.state === 'joining' && !entry.heard.open) entry.resumedAtMs = this.deps.clock.monotonic();
    this.setRecord(entry, record);
    this.writer.persist(record);
  }

  private put(peerId: string, record: PeerRecord): PeerEntry {
    const credential = this.deps.members.get(peerId)?.credential;
    const entry = createPeerEntry(record, credential?.location ?? undefined, this.deps.clock, this.startedAtMs);
    this.peers.set(peerId, entry);
    return entry;
  }

  private transition(entry: PeerEntry, to: PeerState): void {
    if (entry.record.state === to) return;
    this.setRecord(entry, withPeerState(entry.record, to));
    this.writer.persist(entry.record);
  }

  private setRecord(entry: PeerEntry, record: PeerRecord): void {
    const from = entry.record.state;
    const { peerId, name, state } = record;
    entry.record = record;
    if (state !== from) this.deps.log.info({ peer: peerId, name, from, state }, 'peer state changed');
  }

  private requireEntry(peerId: string): PeerEntry {
    const entry = this.peers.get(peerId);
    if (entry === undefined) throw coordinatorErrors('no-such-peer', { peer: peerId });
    return entry;
  }

  private view(entry: PeerEntry): CoordinatorPeerView {
    return toPeerView(entry, this.deps.clock, this.startedAtMs);
  }

  private emit(entry: PeerEntry): void {
    const peer = this.view(entry);
    this.listeners.tell(peer);
  }
}

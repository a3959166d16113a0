/**
 * Brings every tracked blob to `copies` confirmed holders. A blob is looked at when something about it changed: it was
 * tracked, confirmed, refused, or it lacks copies and the holders are others; never because something else happened.
 * Looking at it means placing what it needs (repair.ts, placement.ts) into the queues of holders (pushes.ts). Repairs have a
 * backlog and queues of their own, because they are slow on purpose.
 *
 *   backlog → queued → on its way → confirmed          (each change of the ledger: looked at again)
 *   backlog → parked (no holder fits now) → backlog    (holders changed, one has more room, or a minute after a refusal)
 *
 * What waits is on the disk (backlog.ts); so much of it is queued at a time that no holder that is free waits.
 */
import type { BlobId, BlobStore } from '../../../protocol/blobs/blob.js';
import type { BlobRule, BlobRules } from '../../../protocol/placement/blob-rules.js';
import { type Clock, nextTurn } from '../../../protocol/runtime/clock.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';
import { Allowance, type CopyLimits } from './allowance.js';
import { Backlog, type LackingBlob, type SetToWalk } from './backlog.js';
import { BlobFinder } from './blob-finder.js';
import type { DomainOf } from './holder-sets.js';
import { type BlobLane, canReach, type Holder, type Holders, nodesOf, whyNoHolder, withoutAway } from './holders.js';
import { confirmedOf, type Ledger } from './ledger.js';
import { type PlacementRequest, place } from './placement.js';
import { Pushes } from './pushes.js';
import { isToCopy, type Need, needOf, type Situation } from './repair.js';

export interface BlobReplicatorOptions extends CopyLimits {
  copies: number;
  maySendTo: readonly string[] | null;
  /** One push, whatever its size. */
  pushDeadlineMs: number;
}

/** What lacks only the copies of holders that may come back, and what is to be copied because copies were lost. */
export type RepairCount = Record<'awaited' | 'due', { objects: number; bytes: number }>;

export interface SentCount {
  bytes: { copy: number; repair: number };
  failures: number;
}

/** Placed in one go; then everything else has its turn. */
const BLOBS_PER_ROUND = 1000;
/** Queued or on their way at a time, to all holders. */
const QUEUED_MAX = 20_000;
/** Repairs leave room for others among the blobs that are looked for elsewhere. */
const SOUGHT_FOR_REPAIR_MAX = 5000;
/** A node with so many before it is left out while others fit, so that slow ones do not fill the queues. */
const QUEUED_FOR_NODE_MAX = 2000;
/** What a holder refused is offered again after this, if nothing changes before. */
const PARKED_MS = 60_000;
/** And so what nobody has room for. */
const ROOM_MS = 600_000;
/** After the ledger could not be read. */
const RETRY_MS = 2000;
/** Refusals remembered of one holder; one that refuses more is left alone until they are forgotten. */
const REFUSALS_MAX = 10_000;
/** More room than before by so much is worth another look. */
const ROOM_STEP_BYTES = 2 ** 20;

/** What is the same for all blobs of one round. */
interface Round extends Situation {
  serving: Holder[];
  domainOf: DomainOf;
  rule?: BlobRule;
}

interface Track {
  backlog: Backlog;
  pushes: Pushes;
}

export class BlobReplicator implements Part {
  private readonly background: Background;
  private readonly wakeup: Wakeup;
  private readonly finder: BlobFinder;
  readonly allowance: Allowance;
  private readonly usual: Track;
  private readonly repairs: Track;
  /** Something was looked at that no holder takes now. */
  private hasParked = false;
  private parkedUntil = Number.POSITIVE_INFINITY;
  /** Holder → blobs that it refused, until it changes or a minute passed. */
  private readonly refused = new Map<string, Map<BlobId, string>>();
  /** Who is there, and how much room each had when it was last looked at. */
  private known = new Map<string, Holder>();
  private readonly room = new Map<string, number>();
  private readonly releases: (() => void)[] = [];
  private paused: boolean;
  private copies: number;
  /** Within the hours, or in a hurry. */
  private isOpen = true;
  private isLeaving = false;

  constructor(
    private readonly deps: {
      blobs: Pick<BlobStore, 'has'>;
      ledger: Ledger;
      lane: BlobLane;
      holders: Holders;
      blobRules?: Pick<BlobRules, 'of' | 'policy'>;
      /** Whether users are asking this node at the moment. */
      isAsked?: () => boolean;
      clock: Clock;
      random: Random;
      logger: Logger;
    },
    private readonly options: BlobReplicatorOptions & { paused: boolean },
  ) {
    this.paused = options.paused;
    this.copies = options.copies;
    this.background = new Background({ log: deps.logger });
    this.wakeup = new Wakeup(deps.clock);
    this.allowance = new Allowance(deps.clock, options, () => !this.isLeaving && (deps.isAsked?.() ?? false));
    this.finder = new BlobFinder(
      {
        ...deps,
        background: this.background,
        allowance: this.allowance,
        isWanted: async (blob) => (await this.lackingCopies([blob])).length > 0,
        onFound: (blobs) => this.changed(blobs),
      },
      { fetchDeadlineMs: options.pushDeadlineMs },
    );
    this.usual = this.track(false);
    this.repairs = this.track(true);
  }

  async start(): Promise<void> {
    this.noteHolders();
    this.recount();
    this.releases.push(
      this.deps.ledger.onChange(({ blobs, holder }) => {
        if (holder !== undefined) this.restart();
        this.changed(blobs);
      }),
      this.deps.holders.onChange(() => this.holdersChanged()),
    );
    const rules = this.deps.blobRules?.policy.rules;
    if (rules) this.releases.push(rules.onChange(() => this.optionsChanged()));
    this.background.run('replicate blobs', (signal) => this.schedule(signal));
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  setPaused(paused: boolean): void {
    this.paused = paused;
    this.wakeup.wake();
  }

  /** Pushes under way are interrupted, and go on where they stood if the new options allow it. A drain keeps its number of copies. */
  optionsChanged(): void {
    if (!this.isLeaving) this.copies = this.options.copies;
    this.allowance.renew();
    for (const { pushes } of this.tracks) pushes.interrupt();
    this.recount();
  }

  /** Charges bytes that another service sends, such as the files of bundles, to the same caps as the copies. */
  pace(bytes: number): Promise<void> | undefined {
    return this.allowance.pacer(false)?.(bytes);
  }

  isPaused(): boolean {
    return this.paused;
  }

  /** Nothing is on its way or about to be, and what is left has no holder that takes it now. */
  isStuck(): boolean {
    const { backlog, pushes } = this.usual;
    return (this.hasParked || backlog.hasSkipped) && backlog.isEmpty && pushes.size === 0;
  }

  /** A drain may be agreed with more or fewer copies than this node wants otherwise. `isUrgent`: no cap and no hours hold. */
  setCopies(copies: number, isUrgent = false, isLeaving = isUrgent): void {
    this.copies = copies;
    this.allowance.isUrgent = isUrgent;
    this.isLeaving = isLeaving;
    this.recount();
  }

  /** What goes to all holders together, measured since the start; undefined before enough was sent to tell. */
  bytesPerSecond(): number | undefined {
    return this.usual.pushes.bytesPerSecond();
  }

  /** Since the start. */
  sent(): SentCount {
    const [usual, repairs] = [this.usual.pushes.sent, this.repairs.pushes.sent];
    return { bytes: { copy: usual.bytes, repair: repairs.bytes }, failures: usual.failures + repairs.failures };
  }

  /** Costs as much as there are sets of holders that lack copies. */
  repairCount(): RepairCount {
    const round = { ...this.round(), copies: this.copies };
    const count = { awaited: { objects: 0, bytes: 0 }, due: { objects: 0, bytes: 0 } };
    for (const set of this.deps.ledger.lacking(round.copies, round.domainOf)) {
      const { is } = needOf(set, round);
      if (is !== 'awaited' && is !== 'repair') continue;
      const amount = is === 'awaited' ? count.awaited : count.due;
      amount.objects += set.blobs;
      amount.bytes += set.bytes;
    }
    return count;
  }

  /** Who refused what, for the status page. */
  refusals(): { peer: string; blob: BlobId; reason: string }[] {
    return [...this.refused].flatMap(([peer, blobs]) => [...blobs].map(([blob, reason]) => ({ peer, blob, reason })));
  }

  /** Blobs of an account that came here: who has them is asked before anything is sent. */
  survey(blobs: Iterable<BlobId>): void {
    this.finder.ask(blobs);
    this.wakeup.wake();
  }

  /** Looks again at everything that lacks copies: the holders are others, or the wanted number. */
  recount(): void {
    this.refused.clear();
    for (const { pushes } of this.tracks) pushes.clear();
    this.finder.forgetAsked();
    this.unpark();
  }

  private track(isRepair: boolean): Track {
    const { deps, background } = this;
    const pushes = new Pushes(
      {
        ...deps,
        background,
        pacer: () => this.allowance.pacer(isRepair),
        stillWanted: async (blobs) => (await this.lackingCopies(blobs)).filter((blob) => deps.blobs.has(blob)),
        onRefused: (...refusal) => this.refuse(...refusal),
        onEnded: (blobs) => this.changed(blobs),
      },
      this.options,
    );
    return { backlog: new Backlog({ ...deps, sets: () => this.setsToWalk(isRepair) }), pushes };
  }

  private get tracks(): Track[] {
    return [this.usual, this.repairs];
  }

  private restart(): void {
    for (const { backlog } of this.tracks) backlog.restart();
  }

  /** Looks at these blobs again. */
  changed(blobs: Iterable<BlobId>): void {
    this.usual.backlog.add(blobs);
    this.wakeup.wake();
  }

  /** The peer book speaks each second; only who is there and whom it can be given to matters, and room that came free. */
  private holdersChanged(): void {
    const isSame = this.noteHolders();
    if (!isSame) {
      for (const { pushes } of this.tracks) pushes.forgetFailures();
      this.recount();
    } else if (this.noteRoom()) this.unpark();
  }

  private noteHolders(): boolean {
    const holders = this.deps.holders.list();
    const isSame = holders.length === this.known.size && holders.every((one) => isAlike(one, this.known.get(one.peer)));
    if (isSame) return true;
    this.known = new Map(holders.map((holder) => [holder.peer, holder]));
    this.noteRoom();
    return false;
  }

  private noteRoom(): boolean {
    let isMore = false;
    for (const { peer, freeBytes } of this.deps.holders.list()) {
      const before = this.room.get(peer);
      if (before !== undefined && freeBytes > before * 1.1 + ROOM_STEP_BYTES) isMore = true;
      if (before === undefined || freeBytes < before || isMore) this.room.set(peer, freeBytes);
    }
    return isMore;
  }

  private unpark(): void {
    this.parkedUntil = Number.POSITIVE_INFINITY;
    this.refused.clear();
    this.hasParked = false;
    this.restart();
    this.wakeup.wake();
  }

  private async schedule(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      let next: number | undefined;
      try {
        if (!this.paused) {
          this.lookAtHours();
          if (this.parkedUntil <= this.deps.clock.monotonic()) this.unpark();
          const isDone = await this.placeSome();
          const rests = this.tracks.map(({ pushes }) => pushes.step());
          next = earliest(
            this.finder.step(),
            ...rests,
            this.allowance.nextLookMs(),
            this.parkedUntil - this.deps.clock.monotonic(),
          );
          if (!isDone) {
            await nextTurn();
            continue;
          }
        }
      } catch (error) {
        if (signal.aborted) return;
        this.deps.logger.error({ err: error }, 'what lacks copies could not be looked up; tried again');
        this.restart();
        next = RETRY_MS;
      }
      await this.wakeup.wait(signal, next);
    }
  }

  private lookAtHours(): void {
    if (this.isOpen === this.allowance.isOpen()) return;
    this.isOpen = !this.isOpen;
    // One large blob could take all day. First copies go on where they stood.
    if (!this.isOpen) for (const { pushes } of this.tracks) pushes.interrupt();
    this.recount();
  }

  /** True when there is nothing to look at now. */
  private async placeSome(): Promise<boolean> {
    const { usual, finder } = this;
    const track = this.tracks.find((one) => {
      if (one.backlog.isEmpty || one.pushes.size >= QUEUED_MAX) return false;
      return one === usual ? one.backlog.hasNamed || !finder.isFull : finder.waiting < SOUGHT_FOR_REPAIR_MAX;
    });
    if (track === undefined) return true;
    const found = await track.backlog.next(BLOBS_PER_ROUND);
    const rules = await this.deps.blobRules?.of(found.map(({ blob }) => blob));
    const common = this.round();
    for (const one of found) {
      const round = underRule(common, rules?.get(one.blob));
      const need = needOf(one, round);
      if (!isToCopy(need) || finder.isAsking(one.blob)) continue;
      const right = need.is === 'repair' ? this.repairs : usual;
      if (right !== track) right.backlog.add([one.blob]);
      else if (this.deps.blobs.has(one.blob)) this.place(one, need, round, track.pushes);
      else finder.find(one.blob, need.is === 'repair' ? one.size : undefined, one.size);
    }
    return false;
  }

  private place({ blob, size }: LackingBlob, need: Need, round: Round, pushes: Pushes): void {
    const { serving, domainOf, rule } = round;
    // It began as a repair and cannot wait any more: its last other copy went as well, or this node leaves.
    if (need.is !== 'repair') this.repairs.pushes.withdraw(blob);
    const onTheirWay = this.tracks.flatMap((track) => track.pushes.peersOf(blob));
    const placedDomains = new Set([...need.have, ...onTheirWay.flatMap((peer) => domainOf(peer) ?? [])]);
    if (placedDomains.size >= need.wanted) return;
    const request = { ...this.request(blob, need), placedDomains, sizeBytes: size, owners: rule?.institutions };
    if (rule?.localTo !== undefined) request.maySendTo = null;
    // Placed over everybody, so that a busy holder is waited for rather than passed over; but not for ever.
    const allowed = rule === undefined ? serving : serving.filter(({ peer }) => rule.whyNot(peer) === undefined);
    const open = allowed.filter(({ peer }) => !this.hasRefused(peer, blob) && !pushes.isFailing(peer));
    const free = open.filter(({ peer, kind }) => kind === 'repository' || pushes.queuedFor(peer) < QUEUED_FOR_NODE_MAX);
    let placement = place(request, free);
    if (placement.missing > 0 && free.length < open.length) placement = place(request, open);
    const isRarest = need.have.size === (need.is === 'repair' ? 1 : 0);
    for (const holder of placement.chosen) pushes.add(holder, blob, size, isRarest);
    if (placement.missing === 0) return;
    this.hasParked = true;
    // Where nobody refuses or rests, only others or more room help: these are heard of, but for a little more room.
    this.offerAgain(open.length < allowed.length || rule?.isUnknown ? PARKED_MS : ROOM_MS);
  }

  private request(key: string, { have, wanted }: Need): PlacementRequest {
    const { maySendTo } = this.options;
    return { key, sizeBytes: 0, copies: wanted, ownDomain: this.deps.holders.domain, placedDomains: have, maySendTo };
  }

  private setsToWalk(isRepair: boolean): SetToWalk[] {
    const round = this.round();
    return this.deps.ledger.lacking(round.copies, round.domainOf).flatMap((set) => {
      const need = needOf(set, round);
      if (!isToCopy(need) || (need.is === 'repair') !== isRepair) return [];
      // The owners are not known here, and `maySendTo` does not exclude their institutions.
      const request = { ...this.request('', need), ...(this.deps.blobRules && { maySendTo: null }) };
      const canBeTaken = () =>
        this.deps.blobRules?.policy.hasLocalOnly || place(request, round.serving).chosen.length > 0;
      return [{ ...set, canBeTaken }];
    });
  }

  private hasRefused(peer: string, blob: BlobId): boolean {
    const refused = this.refused.get(peer);
    return refused !== undefined && (refused.has(blob) || refused.size >= REFUSALS_MAX);
  }

  private offerAgain(delayMs: number): void {
    this.parkedUntil = Math.min(this.parkedUntil, this.deps.clock.monotonic() + delayMs);
  }

  private refuse(peer: string, blob: BlobId, reason: string): void {
    const blobs = this.refused.get(peer) ?? new Map<BlobId, string>();
    if (blobs.size === 0) this.deps.logger.warn({ peer, blob, reason }, 'a holder refuses blobs');
    if (blobs.size < REFUSALS_MAX) blobs.set(blob, reason);
    this.refused.set(peer, blobs);
    this.offerAgain(PARKED_MS);
  }

  private async lackingCopies(blobs: readonly BlobId[]): Promise<BlobId[]> {
    const tracked = await this.deps.ledger.find(blobs);
    const round = this.round();
    const isWanted = (blob: BlobId, rule?: BlobRule) => {
      const one = tracked.get(blob);
      return one && isToCopy(needOf(confirmedOf(one), underRule(round, rule)));
    };
    // Outside copies of a local-only blob do not count. If it were dropped here, it would be placed again at once.
    const rules = await this.deps.blobRules?.of(blobs.filter((blob) => !isWanted(blob)));
    return blobs.filter((blob) => isWanted(blob, rules?.get(blob)));
  }

  private round(): Round {
    const { isLeaving } = this;
    const ownDomain = this.deps.holders.domain;
    const all = (isLeaving ? withoutAway(this.deps.holders) : this.deps.holders).list();
    const serving = all.filter((holder) => whyNoHolder(holder, ownDomain) === undefined);
    const domains = new Map(serving.map(({ peer, domain }) => [peer, domain]));
    // Outside the hours only what nobody else has is copied, once.
    const copies = this.isOpen ? this.copies : Math.min(1, this.copies);
    const holders = new Map(all.map((holder) => [holder.peer, holder]));
    return { holders, serving, ownDomain, copies, isLeaving, domainOf: (peer) => domains.get(peer) };
  }
}

/** The round for one blob. A local-only blob has only its institution's nodes as holders. */
function underRule(round: Round, rule: BlobRule | undefined): Round {
  if (rule === undefined) return round;
  if (rule.localTo === undefined) return { ...round, rule };
  const nodes = nodesOf(rule.localTo, [...round.holders.values()]);
  const serving = nodes.filter((node) => whyNoHolder(node, undefined) === undefined);
  const domainOf = (peer: string) => serving.find((node) => node.peer === peer)?.domain;
  return { ...round, rule, serving, domainOf, holders: new Map(nodes.map((node) => [node.peer, node])) };
}

/** Whether a holder counts, and can be given something, as it did before. */
function isAlike(now: Holder, before: Holder | undefined): boolean {
  if (before === undefined || canReach(now) !== canReach(before)) return false;
  return (
    now.domain === before.domain &&
    now.kind === before.kind &&
    now.serving === before.serving &&
    now.absence === before.absence
  );
}

function earliest(...delays: (number | undefined)[]): number | undefined {
  const least = Math.min(...delays.map((delay) => delay ?? Number.POSITIVE_INFINITY));
  return Number.isFinite(least) ? Math.max(0, least) : undefined;
}

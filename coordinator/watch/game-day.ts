/**
 * Runs a game day: a failure drill that really kills or disconnects one node, and checks that the network's guarantees
 * hold (grades.ts). Failover is triggered by requests, so the drill resolves homes as users' requests would.
 * States: none → starting (holders are sampled) → running → over (fully graded, stopped by the operator, or timed out).
 */

import { FAULT_INJECTION_DELAY_MS, type InjectedFault } from '../../protocol/calls/fault.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { HomeNodeAssigner } from '../homes/homes.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { GameDayDataAudit, type GameDayDataAuditDeps } from './audit.js';
import { dashboardErrors } from './errors.js';
import type { NetworkEventLog, NewNetworkEvent } from './event-log.js';
import { type GameDayDrillObservations, type GameDayDrillTimeLimits, gradeGameDayDrill } from './grades.js';
import type { DashboardGameDayDrill } from './views.js';

const POLL_INTERVAL_MS = 200;
/** Range of the interval between holder checks, which grows as the game day goes on. */
const AUDIT_PAUSE_MS = { least: 500, most: 15_000 };
const AUDIT_MS = 20_000;
/** How long a failure drill waits for the killed node to be restarted, after the last check's deadline. */
const OVERTIME_MS = 30 * 60_000;

export interface GameDayDrillRunnerDeps extends GameDayDataAuditDeps {
  registry: Pick<MemberNodeRegistry, 'list' | 'get' | 'find' | 'startedAtMs'>;
  directory: Pick<CoordinatorAccountDirectory, 'homedAt' | 'homeOf' | 'byId'>;
  homes: Pick<HomeNodeAssigner, 'resolve'>;
  /** Asks a node to inject the fault, and returns whether it agreed. */
  inflict: (node: string, fault: InjectedFault, signal: AbortSignal) => Promise<boolean>;
  events: Pick<NetworkEventLog, 'add'>;
  clock: Clock;
  log: Logger;
}

export interface GameDayDrillRunnerOptions {
  isAllowed: boolean;
  copies: number;
  startGraceMs: number;
  limits: GameDayDrillTimeLimits;
}

interface Game {
  about: Omit<DashboardGameDayDrill, 'isOver' | 'grades'>;
  /** Monotonic time at which the fault takes effect. */
  faultAtMs: number;
  seen: GameDayDrillObservations;
  audit: GameDayDataAudit;
  /** The time limits at the start of the failure drill, so that later option changes do not affect its results. */
  limits: GameDayDrillTimeLimits;
}

export class GameDayDrillRunner implements LifecycleService {
  private game: Game | undefined;
  private isBeginning = false;
  private readonly background: BackgroundTasks;

  constructor(
    private readonly deps: GameDayDrillRunnerDeps,
    private readonly options: GameDayDrillRunnerOptions,
  ) {
    this.background = new BackgroundTasks(deps);
  }

  async stop(): Promise<void> {
    this.end();
    await this.background.stop();
  }

  /** Returns the running game day (failure drill), or else the last one. */
  view(): DashboardGameDayDrill | null {
    if (this.game === undefined) return null;
    const { about, seen, limits } = this.game;
    return { ...about, isOver: seen.isOver, grades: gradeGameDayDrill(seen, limits) };
  }

  /**
   * Starts a game day on the node with this name or PeerId.
   * @throws `dashboard/no-game-day`, `dashboard/no-game-now`, `dashboard/fault-refused`, `coordinator/no-such-peer`
   */
  async begin(nameOrPeerId: string, fault: InjectedFault): Promise<void> {
    const { registry, clock } = this.deps;
    if (!this.options.isAllowed) throw dashboardErrors('no-game-day');
    const peer = registry.find(nameOrPeerId);
    const reason = this.getStartBlocker(peer);
    if (reason !== undefined) throw dashboardErrors('no-game-now', { reason });
    const { peerId: node, name } = peer.record;
    const audit = new GameDayDataAudit(this.deps, { node, copies: this.options.copies });
    this.isBeginning = true;
    try {
      const isAgreed = await runWithTimeout(clock, AUDIT_MS, this.background.signal, async (signal) => {
        await audit.note(signal);
        return this.deps.inflict(node, fault, signal);
      });
      if (!isAgreed) throw dashboardErrors('fault-refused', { name });
    } finally {
      this.isBeginning = false;
    }
    const seconds = fault.kind === 'cut' ? fault.seconds : 0;
    const cutMs = fault.kind === 'cut' ? seconds * 1000 : undefined;
    const game: Game = {
      about: { node, name, fault: fault.kind, seconds, startedAt: clock.now() },
      faultAtMs: clock.monotonic() + FAULT_INJECTION_DELAY_MS,
      seen: { nowMs: 0, isOver: false, cutMs, accounts: audit.accounts.size, files: audit.files.size, moved: 0 },
      audit,
      limits: this.options.limits,
    };
    this.game = game;
    this.recordEvent(
      game,
      'warn',
      fault.kind === 'kill' ? `${name} was killed` : `${name} was disconnected for ${seconds} s`,
    );
    this.repeat(
      game,
      () => POLL_INTERVAL_MS,
      () => this.poll(game),
    );
    const { least, most } = AUDIT_PAUSE_MS;
    this.repeat(
      game,
      () => Math.min(most, Math.max(least, game.seen.nowMs / 20)),
      (stopping) => runWithTimeout(clock, AUDIT_MS, stopping, (signal) => this.auditHolders(game, signal)),
    );
  }

  /**
   * Ends the game day and records its grades. A disconnected node still reconnects on schedule; a killed node stays
   * down.
   */
  end(): void {
    const { game } = this;
    if (game === undefined || game.seen.isOver) return;
    this.observeNode(game);
    game.seen.isOver = true;
    for (const { promise, verdict, seen } of gradeGameDayDrill(game.seen, game.limits)) {
      const tone = verdict === 'kept' ? 'good' : verdict === 'broken' ? 'bad' : 'plain';
      this.recordEvent(game, tone, `"${promise}" was ${verdict}`, seen);
    }
  }

  private getStartBlocker({ record, routable }: CoordinatorPeerView): string | undefined {
    const { registry, clock } = this.deps;
    if (this.isBeginning || this.game?.seen.isOver === false) return 'another game day is running';
    if (clock.monotonic() - registry.startedAtMs < this.options.startGraceMs) return 'the coordinator has just started';
    if (!routable || record.state !== 'serving') return `${record.name} is not serving`;
    const isOther = (peer: CoordinatorPeerView) =>
      peer.routable && peer.record.state === 'serving' && peer.record.peerId !== record.peerId;
    return registry.list().some(isOther) ? undefined : 'no other node is serving';
  }

  private repeat(game: Game, pauseMs: () => number, step: (signal: AbortSignal) => Promise<void>): void {
    this.background.repeat('watch a game day', {
      clock: this.deps.clock,
      firstDelayMs: pauseMs(),
      retryMs: pauseMs,
      failureMessage: 'game day check failed',
      pass: async (signal) => {
        if (game.seen.isOver) return 'done';
        await step(signal);
        return pauseMs();
      },
    });
  }

  /**
   * Updates the failure drill's observations from the coordinator's own state, and ends the drill when all checks are
   * graded.
   */
  private async poll(game: Game): Promise<void> {
    const { seen, limits } = game;
    this.observeNode(game);
    const isOut = seen.noticedMs !== undefined && seen.backMs === undefined;
    if (isOut && seen.rehomedMs === undefined) await this.resolveHomes(game);
    const isGraded = gradeGameDayDrill(seen, limits).every(({ verdict }) => verdict !== 'waiting');
    if (!seen.isOver && (isGraded || seen.nowMs > limits.repairMs + OVERTIME_MS)) this.end();
  }

  private observeNode(game: Game): void {
    const { seen, about } = game;
    const peer = this.deps.registry.get(about.node);
    seen.nowMs = this.elapsedMs(game);
    if (!peer?.routable || peer.record.state !== 'serving') seen.noticedMs ??= seen.nowMs;
    else if (seen.noticedMs !== undefined) seen.backMs ??= seen.nowMs;
  }

  private async resolveHomes(game: Game): Promise<void> {
    const { directory, homes, registry } = this.deps;
    const peer = registry.get(game.about.node);
    const results = await Promise.all(
      [...game.audit.accounts.keys()].map(async (id) => {
        const account = await directory.byId(id);
        const home = account && (await homes.resolve(account, peer?.location)).home;
        return home !== undefined && home.record.peerId !== game.about.node;
      }),
    );
    game.seen.moved = results.filter(Boolean).length;
    if (game.seen.moved === game.seen.accounts) game.seen.rehomedMs = this.elapsedMs(game);
  }

  /** Queries the holders for missing files and log entries, and records the results for grading the failure drill. */
  private async auditHolders(game: Game, signal: AbortSignal): Promise<void> {
    const { seen, audit } = game;
    if (seen.noticedMs === undefined) return;
    const isOut = seen.backMs === undefined;
    // A holder that becomes an account's home node no longer counts as a copy, so count copies only after the failed
    // node's accounts have moved.
    const isSettled = !isOut || seen.rehomedMs !== undefined;
    if (seen.repairedMs === undefined || (isOut && seen.intactMs === undefined)) {
      const { lost, short } = await audit.lookAtFiles(signal);
      seen.short = short;
      if (short === 0 && isSettled) seen.repairedMs ??= this.elapsedMs(game);
      if (isOut) {
        seen.lacking = { accounts: await audit.lackingLogs(signal), files: lost };
        if (seen.lacking.accounts + lost === 0) seen.intactMs ??= this.elapsedMs(game);
      }
    }
    if (!isOut && seen.mergedMs === undefined && (await audit.unmerged(signal)) === 0)
      seen.mergedMs = this.elapsedMs(game);
  }

  private elapsedMs({ faultAtMs }: Game): number {
    return Math.max(0, this.deps.clock.monotonic() - faultAtMs);
  }

  private recordEvent({ about }: Game, tone: NewNetworkEvent['tone'], text: string, reason?: string): void {
    this.deps.events.add({ kind: 'game day', tone, text: `Game day: ${text}`, reason, nodes: [about.node] });
  }
}

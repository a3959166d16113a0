/**
 * A game day: one node is killed or cut off for real, and the coordinator watches whether the promises hold (grades.ts). Homes
 * move only when somebody asks, so it asks in the users' place, by the same way as their requests do.
 *
 *   none → beginning (holders are asked) → running → over (all is graded, the operator ends it, or its time is up)
 */

import { FAULT_DELAY_MS, type Fault } from '../../protocol/calls/fault.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { Background, type Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';
import type { Directory } from '../directory/directory.js';
import type { Homes } from '../homes/homes.js';
import type { Peer } from '../members/peer.js';
import type { Registry } from '../members/registry.js';
import { Audit, type AuditDeps } from './audit.js';
import { dashboardErrors } from './errors.js';
import type { EventLog, Happening } from './event-log.js';
import { gradesOf, type Limits, type Seen } from './grades.js';
import type { GameView } from './views.js';

const LOOK_MS = 200;
/** Holders are asked less often the longer a game day lasts. */
const AUDIT_PAUSE_MS = { least: 500, most: 15_000 };
const AUDIT_MS = 20_000;
/** A killed node is waited for so long after the last promise was due. */
const OVERTIME_MS = 30 * 60_000;

export interface GameDayDeps extends AuditDeps {
  registry: Pick<Registry, 'list' | 'get' | 'find' | 'startedAtMs'>;
  directory: Pick<Directory, 'homedAt' | 'homeOf' | 'byId'>;
  homes: Pick<Homes, 'resolve'>;
  /** Resolves with whether the node has agreed. */
  inflict: (node: string, fault: Fault, signal: AbortSignal) => Promise<boolean>;
  events: Pick<EventLog, 'add'>;
  clock: Clock;
  log: Logger;
}

export interface GameDayOptions {
  isAllowed: boolean;
  copies: number;
  startGraceMs: number;
  limits: Limits;
}

interface Game {
  about: Omit<GameView, 'isOver' | 'grades'>;
  /** Monotonic. */
  faultAtMs: number;
  seen: Seen;
  audit: Audit;
  /** As they were at the beginning, so that a changed option changes no grade afterwards. */
  limits: Limits;
}

export class GameDay implements Part {
  private game: Game | undefined;
  private isBeginning = false;
  private readonly background: Background;

  constructor(
    private readonly deps: GameDayDeps,
    private readonly options: GameDayOptions,
  ) {
    this.background = new Background(deps);
  }

  async stop(): Promise<void> {
    this.end();
    await this.background.stop();
  }

  /** The one that runs, or the last one. */
  view(): GameView | null {
    if (this.game === undefined) return null;
    const { about, seen, limits } = this.game;
    return { ...about, isOver: seen.isOver, grades: gradesOf(seen, limits) };
  }

  /** Errors: `dashboard/no-game-day`, `dashboard/no-game-now`, `dashboard/fault-refused`, `coordinator/no-such-peer`. */
  async begin(who: string, fault: Fault): Promise<void> {
    const { registry, clock } = this.deps;
    if (!this.options.isAllowed) throw dashboardErrors('no-game-day');
    const peer = registry.find(who);
    const reason = this.whyNotNow(peer);
    if (reason !== undefined) throw dashboardErrors('no-game-now', { reason });
    const { peerId: node, name } = peer.record;
    const audit = new Audit(this.deps, { node, copies: this.options.copies });
    this.isBeginning = true;
    try {
      const isAgreed = await within(clock, AUDIT_MS, this.background.signal, async (signal) => {
        await audit.note(signal);
        return this.deps.inflict(node, fault, signal).catch((error: unknown) => {
          if (isDomainError(error, 'wire/unknown-method')) return false;
          throw error;
        });
      });
      if (!isAgreed) throw dashboardErrors('fault-refused', { name });
    } finally {
      this.isBeginning = false;
    }
    const seconds = fault.kind === 'cut' ? fault.seconds : 0;
    const cutMs = fault.kind === 'cut' ? seconds * 1000 : undefined;
    const game: Game = {
      about: { node, name, fault: fault.kind, seconds, startedAt: clock.now() },
      faultAtMs: clock.monotonic() + FAULT_DELAY_MS,
      seen: { nowMs: 0, isOver: false, cutMs, accounts: audit.accounts.size, files: audit.files.size, moved: 0 },
      audit,
      limits: this.options.limits,
    };
    this.game = game;
    this.tell(game, 'warn', fault.kind === 'kill' ? `${name} is killed` : `${name} is cut off for ${seconds} s`);
    this.repeat(
      game,
      () => LOOK_MS,
      () => this.look(game),
    );
    const { least, most } = AUDIT_PAUSE_MS;
    this.repeat(
      game,
      () => Math.min(most, Math.max(least, game.seen.nowMs / 20)),
      (stopping) => within(clock, AUDIT_MS, stopping, (signal) => this.ask(game, signal)),
    );
  }

  /** Stops watching. A cut still ends by itself, and a killed node stays down. */
  end(): void {
    const { game } = this;
    if (game === undefined || game.seen.isOver) return;
    this.notice(game);
    game.seen.isOver = true;
    for (const { promise, verdict, seen } of gradesOf(game.seen, game.limits)) {
      const tone = verdict === 'kept' ? 'good' : verdict === 'broken' ? 'bad' : 'plain';
      this.tell(game, tone, `"${promise}" was ${verdict}`, seen);
    }
  }

  private whyNotNow({ record, routable }: Peer): string | undefined {
    const { registry, clock } = this.deps;
    if (this.isBeginning || this.game?.seen.isOver === false) return 'another one is running';
    if (clock.monotonic() - registry.startedAtMs < this.options.startGraceMs) return 'the coordinator has just started';
    if (!routable || record.state !== 'serving') return `${record.name} does not serve`;
    const isOther = (peer: Peer) =>
      peer.routable && peer.record.state === 'serving' && peer.record.peerId !== record.peerId;
    return registry.list().some(isOther) ? undefined : 'no other node serves';
  }

  private repeat(game: Game, pauseMs: () => number, step: (signal: AbortSignal) => Promise<void>): void {
    const { clock, log } = this.deps;
    this.background.run('watch a game day', async (signal) => {
      for (;;) {
        await sleep(clock, pauseMs(), signal);
        if (game.seen.isOver) return;
        await step(signal).catch((error) =>
          log.warn({ reason: describeError(error) }, 'a look of the game day failed'),
        );
      }
    });
  }

  /** What the coordinator knows without asking anybody. */
  private async look(game: Game): Promise<void> {
    const { seen, limits } = game;
    this.notice(game);
    const isOut = seen.noticedMs !== undefined && seen.backMs === undefined;
    if (isOut && seen.rehomedMs === undefined) await this.askForHomes(game);
    const isGraded = gradesOf(seen, limits).every(({ verdict }) => verdict !== 'waiting');
    if (!seen.isOver && (isGraded || seen.nowMs > limits.repairMs + OVERTIME_MS)) this.end();
  }

  private notice(game: Game): void {
    const { seen, about } = game;
    const peer = this.deps.registry.get(about.node);
    seen.nowMs = this.elapsedMs(game);
    if (!peer?.routable || peer.record.state !== 'serving') seen.noticedMs ??= seen.nowMs;
    else if (seen.noticedMs !== undefined) seen.backMs ??= seen.nowMs;
  }

  private async askForHomes(game: Game): Promise<void> {
    const { directory, homes, registry } = this.deps;
    const peer = registry.get(game.about.node);
    const answers = await Promise.all(
      [...game.audit.accounts.keys()].map(async (id) => {
        const account = await directory.byId(id);
        const home = account && (await homes.resolve(account, peer?.location)).home;
        return home !== undefined && home.record.peerId !== game.about.node;
      }),
    );
    game.seen.moved = answers.filter(Boolean).length;
    if (game.seen.moved === game.seen.accounts) game.seen.rehomedMs = this.elapsedMs(game);
  }

  /** What only the holders know. */
  private async ask(game: Game, signal: AbortSignal): Promise<void> {
    const { seen, audit } = game;
    if (seen.noticedMs === undefined) return;
    const isOut = seen.backMs === undefined;
    // A holder that becomes the home is no copy any more, so copies count only once the homes have moved.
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

  private tell({ about }: Game, tone: Happening['tone'], text: string, reason?: string): void {
    this.deps.events.add({ kind: 'game day', tone, text: `Game day: ${text}`, reason, nodes: [about.node] });
  }
}

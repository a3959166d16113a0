/**
 * Sends commands (`seal`, `adopt`) to nodes and tracks them until they complete. A failed command is retried with
 * backoff for ten minutes while it is still current. Failures are shown to operators, also after the last attempt. A
 * node that registers again fetches its leases itself, so its pending commands are dropped.
 */

import type { CoordinatorAccountCommand } from '../../protocol/calls/register.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';

export interface FailedCoordinatorToNodeCommand {
  what: CoordinatorAccountCommand['what'];
  account: string;
  /** The node's error code, or 'unanswered' after a timeout. */
  code: string;
  attempts: number;
  /** Monotonic time at which the command first failed. */
  sinceMs: number;
  /** Whether the command will be retried. */
  again: boolean;
}

export interface CoordinatorToNodeCommandSenderDeps {
  /** Sends a command. Returns false if the node is not connected. */
  send: (peer: string, id: number, command: CoordinatorAccountCommand) => boolean;
  /** Whether the command is still consistent with the account's current home in the directory. */
  isMeant: (peer: string, command: CoordinatorAccountCommand) => boolean;
  clock: Clock;
  log: Logger;
}

interface PendingCommand {
  id: number;
  command: CoordinatorAccountCommand;
  attempts: number;
  failure: { code: string; sinceMs: number } | undefined;
  isOver: boolean;
  cancel: Cancel | undefined;
}

const RETRY = { firstMs: 1000, mostMs: 60_000 };
/** How long a command is retried, counted from its first failure. */
const GIVE_UP_MS = 10 * 60_000;
/**
 * Timeout of a command sent to a node. It is long because releasing an account (`seal`) and taking one over (`adopt`)
 * both wait for log transfers.
 */
const RESPONSE_TIMEOUT_MS = 3 * 60_000;
/**
 * Maximum pending commands per node. Beyond it the oldest is dropped; the node catches up when it fetches its leases.
 */
const COMMANDS_MAX = 10_000;
const SHOWN_MAX = 20;

export class CoordinatorToNodeCommandSender {
  /** PeerId → pending commands, keyed by kind and account. */
  private readonly peers = new Map<string, Map<string, PendingCommand>>();
  /** Commands awaiting a response, by id. */
  private readonly sent = new Map<number, { peer: string; name: string }>();
  private nextId = 1;

  constructor(private readonly deps: CoordinatorToNodeCommandSenderDeps) {}

  /**
   * Sends a command and tracks it. Returns false if the node is not connected; it fetches its leases when it
   * reconnects.
   */
  give(peer: string, command: CoordinatorAccountCommand): boolean {
    const commands = this.peers.get(peer) ?? new Map<string, PendingCommand>();
    this.peers.set(peer, commands);
    const name = `${command.what} ${command.account}`;
    this.forget(commands, name);
    const pending: PendingCommand = {
      id: 0,
      command,
      attempts: 0,
      failure: undefined,
      isOver: false,
      cancel: undefined,
    };
    commands.set(name, pending);
    const [oldest] = commands.keys();
    if (commands.size > COMMANDS_MAX && oldest !== undefined) this.forget(commands, oldest);
    return this.send(peer, name, pending);
  }

  done(peer: string, id: number, code?: string): void {
    const sent = this.sent.get(id);
    const commands = this.peers.get(peer);
    if (sent === undefined || sent.peer !== peer || commands === undefined) return;
    this.sent.delete(id);
    const pending = commands.get(sent.name);
    if (code === undefined) this.forget(commands, sent.name);
    else if (pending !== undefined) this.failed(peer, sent.name, pending, code);
  }

  /** Drops a node's pending commands after it disconnects or reconnects. */
  lost(peer: string): void {
    const commands = this.peers.get(peer);
    for (const name of commands?.keys() ?? []) if (commands !== undefined) this.forget(commands, name);
    this.peers.delete(peer);
  }

  stop(): void {
    for (const peer of [...this.peers.keys()]) this.lost(peer);
  }

  /** Counts the failed commands to a node that still match their account's current home, and returns the first few. */
  failures(peer: string): { count: number; first: FailedCoordinatorToNodeCommand[] } {
    const first: FailedCoordinatorToNodeCommand[] = [];
    let count = 0;
    for (const { command, failure, attempts, isOver } of this.peers.get(peer)?.values() ?? []) {
      if (failure === undefined || !this.deps.isMeant(peer, command)) continue;
      count += 1;
      const { what, account } = command;
      if (first.length < SHOWN_MAX) first.push({ what, account, ...failure, attempts, again: !isOver });
    }
    return { count, first };
  }

  private send(peer: string, name: string, pending: PendingCommand): boolean {
    this.sent.delete(pending.id);
    pending.id = this.nextId++;
    this.sent.set(pending.id, { peer, name });
    pending.attempts += 1;
    pending.cancel?.();
    pending.cancel = this.deps.clock.after(RESPONSE_TIMEOUT_MS, () => this.failed(peer, name, pending, 'unanswered'));
    if (this.deps.send(peer, pending.id, pending.command)) return true;
    this.lost(peer);
    return false;
  }

  private failed(peer: string, name: string, pending: PendingCommand, code: string): void {
    const { clock, log } = this.deps;
    const { command, attempts } = pending;
    pending.cancel?.();
    const sinceMs = pending.failure?.sinceMs ?? clock.monotonic();
    pending.failure = { code, sinceMs };
    pending.isOver = clock.monotonic() - sinceMs >= GIVE_UP_MS;
    const what = { peer, command: command.what, account: command.account, code, attempts };
    if (pending.isOver) {
      log.error(what, 'node command failed permanently; the node will catch up when it registers again');
      return;
    }
    log.warn(what, 'node command failed; will retry');
    const pauseMs = getExponentialDelayMs(attempts - 1, RETRY);
    pending.cancel = clock.after(pauseMs, () => {
      const commands = this.peers.get(peer);
      if (commands?.get(name) !== pending) return;
      if (this.deps.isMeant(peer, command)) this.send(peer, name, pending);
      else this.forget(commands, name);
    });
  }

  private forget(commands: Map<string, PendingCommand>, name: string): void {
    const pending = commands.get(name);
    if (pending === undefined) return;
    pending.cancel?.();
    this.sent.delete(pending.id);
    commands.delete(name);
  }
}

/** The audience of a status text. Texts for the public omit account ids. */
export type StatusAudience = 'public' | 'operator';

/** Describes the first failed command in readable text. Returns null if there is none. */
export function describeFailedCommands(
  { count, first: [worst] }: ReturnType<CoordinatorToNodeCommandSender['failures']>,
  audience: StatusAudience,
): string | null {
  if (worst === undefined) return null;
  const account = audience === 'operator' ? `the account ${worst.account}` : 'an account';
  const what = worst.what === 'seal' ? `to release ${account}` : `to take over ${account}`;
  const more = count > 1 ? ` (and ${count - 1} more)` : '';
  const next = worst.again ? 'will retry' : 'no more retries until the node registers again';
  return `it failed ${what} (${worst.code}, attempt ${worst.attempts}); ${next}${more}`;
}

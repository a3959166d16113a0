/**
 * Shuts a node down on Ctrl+C, on a signal, on the `stop` command, or after a drain. A member first hands over its data
 * (away/stop-handover.ts). An unfinished drain always exits with a failure, because an operator may take success to
 * mean that the data folder can be deleted.
 */

import { type Clock, yieldToEventLoop } from '../../protocol/runtime/clock.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import type { ServiceLifecycleManager } from '../../protocol/runtime/lifecycle.js';
import { waitAtMost } from '../../protocol/runtime/waiting/deadline.js';
import type { TemporaryShutdownProgress } from './away/absence.js';
import { formatTemporaryShutdownResult } from './away/command.js';
import { plannedNodeDowntimeErrors } from './away/errors.js';
import type { DrainState, NodeDrainService } from './drain/drain.js';
import { drainErrors } from './drain/errors.js';
import type { NetworkClientRef, NodeDepartureControl } from './network-client.js';

/** The commands that exit the process. The exit waits until their responses have been sent. */
const EXITING_COMMANDS: ReadonlySet<string> = new Set(['drain', 'away']);
const RESPONSE_MS_MAX = 60_000;

type TerminateMode = 'away' | 'drain';

export interface SigtermContext {
  isMember: boolean;
  isGoingAway: boolean;
  drain: DrainState;
  /** The action on SIGTERM that the option `network.onTerminate` configures, if set. */
  configured: TerminateMode | null;
  /** The data folder's default action on SIGTERM. Folders created by 0.1.0 have none. */
  folderDefault: TerminateMode | undefined;
}

/** Decides what SIGTERM does. `interrupt` stops the node and reports its drain as unfinished. */
export function chooseSigtermAction(state: SigtermContext): TerminateMode | 'stop' | 'interrupt' {
  if (!state.isMember) return 'stop';
  const mode = state.configured ?? state.folderDefault ?? 'drain';
  const goesAway = state.isGoingAway || (mode === 'away' && state.drain !== 'drained');
  if (!goesAway) return 'drain';
  // There is no time to finish a drain in progress. The drain resumes at the next start.
  return state.drain === 'draining' ? 'interrupt' : 'away';
}

export interface NodeShutdownControllerDeps {
  drain: Pick<NodeDrainService, 'state' | 'done' | 'stop' | 'ensure' | 'outcome'>;
  neighbours: NetworkClientRef<NodeDepartureControl>;
  lifecycle: Pick<ServiceLifecycleManager, 'stop'>;
  clock: Clock;
}

export interface NodeShutdownControllerOptions {
  awayMs(): number;
  onTerminate(): TerminateMode | null;
  folderDefault: TerminateMode | undefined;
}

export class NodeShutdownController {
  /**
   * Settles when the process should exit after a command, a drain or a fatal error. An interrupted drain rejects it.
   */
  readonly done: Promise<void>;
  private readonly responses = new Set<Promise<unknown>>();
  /** The flush of the `stop` command. A signal waits for it, so that the command still gets its response. */
  private commandFlush: Promise<void> | undefined;
  private resolve: () => void = () => {};
  private reject: (error: Error) => void = () => {};

  constructor(
    private readonly deps: NodeShutdownControllerDeps,
    private readonly options: NodeShutdownControllerOptions,
  ) {
    this.done = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    // A program that embeds a node may ignore `done`, which must not cause an unhandled rejection.
    this.done.catch(() => {});
    void deps.drain.done.then(({ safe, unsafe }) => {
      const amount = { objects: unsafe?.objects ?? 0, bytes: unsafe?.bytes ?? 0 };
      void this.waitForResponses().then(() => (safe ? this.resolve() : this.reject(drainErrors('abandoned', amount))));
    });
  }

  /** Wraps a command's handler. If the command ends the process, the process waits for its response. */
  track(name: string, handler: ControlCommandHandler): ControlCommandHandler {
    if (!EXITING_COMMANDS.has(name)) return handler;
    return (...args) => {
      if (this.commandFlush) return Promise.reject(plannedNodeDowntimeErrors('stopping', { command: name }));
      const response = handler(...args);
      this.responses.add(response);
      return response.finally(() => this.responses.delete(response));
    };
  }

  /** Goes away as Ctrl+C in a terminal does before `stop`, and returns the lines that describe the result. */
  async handOver(report: (progress: TemporaryShutdownProgress) => void): Promise<string[]> {
    const { drain, neighbours } = this.deps;
    if (drain.state !== 'serving' || this.commandFlush) return [];
    const result = await neighbours.now.absence?.go(this.options.awayMs(), report).catch(() => undefined);
    return result ? formatTemporaryShutdownResult({ ...result, ...neighbours.now.findRemainder?.() }) : [];
  }

  /** Handles SIGINT. */
  async stop(): Promise<void> {
    if (this.commandFlush) await this.commandFlush;
    return this.deps.drain.state === 'draining' ? this.interrupt() : this.deps.lifecycle.stop();
  }

  /** Handles SIGTERM. */
  async terminate(): Promise<void> {
    if (this.commandFlush) return this.stop();
    const { drain, neighbours, lifecycle } = this.deps;
    const { absence } = neighbours.now;
    const action = chooseSigtermAction({
      isMember: absence !== undefined,
      isGoingAway: absence?.isGoing ?? false,
      drain: drain.state,
      configured: this.options.onTerminate(),
      folderDefault: this.options.folderDefault,
    });
    if (action === 'interrupt') return this.interrupt();
    if (action === 'drain') return this.drainAndStop();
    if (action === 'away') await absence?.go(this.options.awayMs(), () => {}).catch(() => {});
    return lifecycle.stop();
  }

  /** Handles the `stop` command. It flushes while the control socket is open, so that it can report what remains. */
  async stopAfterFlush(): Promise<void> {
    // The shutdown calls `flush` again, and logs a failure then.
    this.commandFlush ??= this.flush().catch(() => {});
    await this.commandFlush;
    this.stopAfterResponse();
  }

  /** Asks the process to exit, with an error if that interrupts a drain. */
  stopAfterResponse(): void {
    const { drain } = this.deps;
    void yieldToEventLoop().then(() =>
      drain.state === 'draining' ? void this.interrupt().catch(() => {}) : this.resolve(),
    );
  }

  /** Asks the process to exit successfully, at the end of the `away` command. */
  exitAfterResponse(): void {
    void this.waitForResponses().then(this.resolve);
  }

  /** Asks the process to exit with an error. */
  fail(error: Error): void {
    this.reject(error);
  }

  /** An early step of every node shutdown: flushes data to peers while the services still run. */
  async flush(): Promise<void> {
    const { drain, neighbours } = this.deps;
    await drain.stop();
    if (drain.state !== 'drained') await neighbours.now.bringAway('all');
  }

  /** A late step of every node shutdown: flushes to peers what the services wrote as they stopped, then disconnects. */
  async disconnect(): Promise<void> {
    const { drain, neighbours } = this.deps;
    if (drain.state !== 'drained') await neighbours.now.bringAway('last changes');
    await neighbours.now.stop();
  }

  private waitForResponses(): Promise<void> {
    return waitAtMost(this.deps.clock, RESPONSE_MS_MAX, Promise.allSettled([...this.responses]));
  }

  private async interrupt(): Promise<never> {
    // A waiting `drain` command must get its response before the control socket closes.
    await this.deps.drain.stop();
    await yieldToEventLoop();
    await this.deps.lifecycle.stop();
    const error = drainErrors('interrupted');
    this.reject(error);
    throw error;
  }

  private async drainAndStop(): Promise<void> {
    const { drain, lifecycle } = this.deps;
    const ended = drain.outcome(new AbortController().signal);
    ended.catch(() => {});
    try {
      await drain.ensure();
      // If the drain is rejected (too few institutions left), the data stays on this node and the caller gets the
      // reason.
      const refused = ended.then((end) => (end.is === 'refused' ? Promise.reject(end.error) : this.done));
      await Promise.race([this.done, refused]);
    } finally {
      await lifecycle.stop();
    }
  }
}

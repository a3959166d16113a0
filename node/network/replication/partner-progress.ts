/**
 * Tracks how far one log partner has confirmed this node's journals, and whether it responds. States:
 * - `new`: no call has finished yet. Can become any other state.
 * - `responding`: the partner confirms entries or is merely busy.
 * - `silent`: a probe got no response. Any response ends this state.
 * - `failing`: a call failed or was rejected. Ends when the partner stores entries again.
 * A slow push does not prove that a partner is down, so it is probed meanwhile with a call that needs no fsync.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';

const PROBE_AFTER_MS = 1000;
const PROBE_DEADLINE_MS = 3500;

type PartnerState = 'new' | 'responding' | 'silent' | 'failing';

export class AccountLogReplicaPeerProgress {
  /** Whether the partner has been fully up to date at least once since its last failure. */
  hasCaughtUp = false;
  /**
   * The journal positions that the log partner confirmed, by writer. Updated before the ledger's fsync, so that users'
   * responses are sent sooner.
   */
  private readonly positions = new Map<string, number>();

  constructor(
    private readonly deps: {
      probe: (signal: AbortSignal) => Promise<unknown>;
      isConnected: () => boolean;
      onChange: () => void;
      background: Pick<BackgroundTasks, 'repeat'>;
      clock: Clock;
    },
    private state: PartnerState = 'new',
  ) {}

  get isLost(): boolean {
    return this.state === 'silent' || this.state === 'failing';
  }

  get isResponding(): boolean {
    return this.state === 'responding' || (this.state === 'new' && this.deps.isConnected());
  }

  positionOf(writer: string): number {
    return this.positions.get(writer) ?? 0;
  }

  /** Awaits a call that reports the partner's position in a journal, and probes the partner while the call is slow. */
  async track<T extends { position: number }>(writer: string, call: Promise<T>): Promise<T> {
    const { clock, background } = this.deps;
    let probing: AbortController | undefined;
    const cancel = clock.after(PROBE_AFTER_MS, () => {
      probing = new AbortController();
      background.repeat('probe a slow log partner', {
        clock,
        until: probing.signal,
        pass: (ended) => this.probe(ended),
      });
    });
    try {
      const response = await call;
      this.positions.set(writer, response.position);
      this.onResponse();
      return response;
    } finally {
      cancel();
      probing?.abort();
    }
  }

  /** Records that the log partner has stored all the entries sent in one round of replication. */
  succeeded(): void {
    if (this.state !== 'responding') this.transition('responding');
  }

  failed(error: unknown): void {
    if (!isBusy(error)) this.transition('failing');
  }

  private async probe(ended: AbortSignal): Promise<NextPass> {
    const { clock, probe } = this.deps;
    const isAlive = await runWithTimeout(clock, PROBE_DEADLINE_MS, ended, probe).then(() => true, isBusy);
    if (ended.aborted) return 'done';
    if (isAlive) this.onResponse();
    else if (this.state !== 'failing') this.transition('silent');
    return PROBE_AFTER_MS;
  }

  /**
   * Records a response from the log partner. The `failing` state persists, because a partner with a full disk still
   * responds to queries.
   */
  private onResponse(): void {
    this.transition(this.state === 'failing' ? 'failing' : 'responding');
  }

  private transition(state: PartnerState): void {
    this.state = state;
    this.deps.onChange();
  }
}

function isBusy(error: unknown): boolean {
  return isDomainError(error) && error.kind === 'too-many';
}

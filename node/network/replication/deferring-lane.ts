/**
 * Keeps a journal flowing to a partner of 0.2.0 while that partner cannot reach the coordinator.
 *
 * Such a partner asks the directory before it stores a new segment of an institution's log, and refuses the whole push if it
 * cannot. The users' entries are then sent ahead, without advancing the partner's position, so nothing counts as confirmed that
 * is not there. Once the partner accepts the segment, the journal continues from its real position.
 */
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { Background } from '../../../protocol/runtime/lifecycle.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import { isInstitutionLog } from '../../../protocol/trust/institution.js';
import { LIMITS } from '../../../protocol/wire/limits.js';
import type { LogLane, LogPush } from './holders.js';

const RETRY_MS = 5000;

export class DeferringLane {
  private readonly ahead = new Map<string, { position: number }>();

  constructor(
    private readonly deps: { lane: LogLane; background: Background; clock: Clock; onResumed: (peer: string) => void },
  ) {}

  /** How far the users' entries have been sent ahead. Undefined while nothing is deferred. */
  sentAhead(peer: string, writer: string): number | undefined {
    return this.ahead.get(`${peer}/${writer}`)?.position;
  }

  async push(
    peer: string,
    push: LogPush,
    signal: AbortSignal,
  ): Promise<{ position: number; storeId: string; sentAhead?: number }> {
    const { lane } = this.deps;
    let ahead = this.ahead.get(`${peer}/${push.writer}`);
    if (ahead === undefined) {
      try {
        return await lane.push(peer, push, signal);
      } catch (error) {
        if (!isDomainError(error, 'directory/away') || partOf(push, 'institution').runs.length === 0) throw error;
        ahead = this.defer(peer, push);
      }
    }
    const answer = await lane.push(peer, partOf(push, 'users'), signal);
    ahead.position = push.through;
    return { ...answer, sentAhead: push.through };
  }

  private defer(peer: string, push: LogPush): { position: number } {
    const { lane, background, clock, onResumed } = this.deps;
    const name = `${peer}/${push.writer}`;
    const ahead = { position: push.after };
    const deferred = partOf(push, 'institution');
    this.ahead.set(name, ahead);
    background.run("offer an institution's log to an older partner", async (signal) => {
      for (let isRefused = true; isRefused; ) {
        await sleep(clock, RETRY_MS, signal);
        // Any other failure is left to the journal's own loop, which reports it.
        isRefused = await within(clock, LIMITS.log.deadlineMs, signal, (limit) =>
          lane.push(peer, deferred, limit),
        ).then(
          () => false,
          (error: unknown) => isDomainError(error, 'directory/away'),
        );
      }
      this.ahead.delete(name);
      onResumed(peer);
    });
    return ahead;
  }
}

/** A push that covers no positions stores its runs and leaves the receiver's position as it is. */
function partOf({ writer, runs }: LogPush, part: 'institution' | 'users'): LogPush {
  const wanted = runs.filter(({ key }) => isInstitutionLog(key.account) === (part === 'institution'));
  return { writer, after: 0, through: 0, runs: wanted };
}

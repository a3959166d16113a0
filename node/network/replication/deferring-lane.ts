/**
 * Keeps journal replication to a 0.2.0 log partner working while that partner cannot reach the coordinator. Such a
 * partner queries the directory before storing a new segment of an institution's log, and rejects the whole push if
 * that fails. The users' entries are then sent separately, without advancing the partner's position, so that nothing is
 * falsely confirmed. Once the partner accepts the segment, replication resumes from its real position.
 */
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { isRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../../../protocol/wire/limits.js';
import type { AccountLogBatchPushChannel, AccountLogPushBatch } from './holders.js';

const RETRY_MS = 5000;

export class LegacyPeerLogReplicationChannel {
  private readonly ahead = new Map<string, { position: number }>();

  constructor(
    private readonly deps: {
      lane: AccountLogBatchPushChannel;
      background: BackgroundTasks;
      clock: Clock;
      onResumed: (peer: string) => void;
    },
  ) {}

  /**
   * While the peer rejects an institution's log segment, users' entries are sent separately. Returns the journal
   * position that those have reached, or undefined in normal operation.
   */
  sentAhead(peer: string, writer: string): number | undefined {
    return this.ahead.get(`${peer}/${writer}`)?.position;
  }

  async push(
    peer: string,
    push: AccountLogPushBatch,
    signal: AbortSignal,
  ): Promise<{ position: number; storeId: string; sentAhead?: number }> {
    const { lane } = this.deps;
    let ahead = this.ahead.get(`${peer}/${push.writer}`);
    if (ahead === undefined) {
      try {
        return await lane.push(peer, push, signal);
      } catch (error) {
        if (!isDomainError(error, 'directory/away') || extractPart(push, 'institution').runs.length === 0) throw error;
        ahead = this.defer(peer, push);
      }
    }
    const response = await lane.push(peer, extractPart(push, 'users'), signal);
    ahead.position = push.through;
    return { ...response, sentAhead: push.through };
  }

  private defer(peer: string, push: AccountLogPushBatch): { position: number } {
    const { lane, background, clock, onResumed } = this.deps;
    const name = `${peer}/${push.writer}`;
    const ahead = { position: push.after };
    const deferred = extractPart(push, 'institution');
    this.ahead.set(name, ahead);
    background.repeat("offer an institution's log to an older partner", {
      clock,
      details: { peer },
      pass: async (signal) => {
        await sleep(clock, RETRY_MS, signal);
        // Retry only on `directory/away`. Any other failure is left to the normal journal replication loop, which
        // reports it.
        const isRefused = await runWithTimeout(clock, LIBP2P_PROTOCOL_LIMITS.log.deadlineMs, signal, (limit) =>
          lane.push(peer, deferred, limit),
        ).then(
          () => false,
          (error: unknown) => isDomainError(error, 'directory/away'),
        );
        if (isRefused) return 'again';
        this.ahead.delete(name);
        onResumed(peer);
        return 'done';
      },
    });
    return ahead;
  }
}

/**
 * Extracts the institution's or the users' entries from a push. The result covers no journal positions, so the
 * receiver's position does not advance.
 */
function extractPart({ writer, runs }: AccountLogPushBatch, part: 'institution' | 'users'): AccountLogPushBatch {
  const wanted = runs.filter(({ key }) => isRoleGroupQuotaLogId(key.account) === (part === 'institution'));
  return { writer, after: 0, through: 0, runs: wanted };
}

/**
 * Limits concurrent gateway requests per client address. Excess requests are queued, because a class behind one address
 * can send hundreds in a second. `KeyedSemaphore` is not used because its limit cannot change at runtime.
 */

import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { CHANGE_WAITS_PER_ADDRESS_MAX, ChangeWaitPlaces } from '../../protocol/runtime/http/change-waits.js';
import {
  getSubmissionSlots,
  SUBMISSION_SLOT_WAIT_MS,
  SubmissionQueue,
} from '../../protocol/runtime/http/submission-queue.js';
import { gatewayErrors } from '../errors.js';

export const QUEUED_REQUESTS_PER_CLIENT_MAX = 1024;
export const GATEWAY_REQUEST_QUEUE_TIMEOUT_MS = 30_000;
/** The gateway carries the submissions of all nodes, so it pauses less than a node does. */
const SUBMISSION_PACE = { groupMs: 8, idleShare: 0.3, pauseMsMax: 30 };
/** Number of queued and running submissions from which the nodes are asked to pace them. */
const BURST_SUBMISSIONS_MIN = 64;
const WAITS_MAX = 4096;

interface Client {
  underWay: number;
  /** Callbacks that each admit one queued request, in order of arrival. */
  line: Set<() => void>;
}

export class PerClientConcurrencyLimiter {
  /** State per client address. Contains only addresses with a request in progress. */
  private readonly clients = new Map<string, Client>();
  private readonly submissions: SubmissionQueue;
  private openSubmissions = 0;
  private readonly waits = new ChangeWaitPlaces(WAITS_MAX);

  constructor(
    private readonly deps: { clock: Clock },
    private readonly options: { streamsPerClientMax: number },
  ) {
    this.submissions = new SubmissionQueue(deps, SUBMISSION_PACE);
  }

  get hasSubmissionBurst(): boolean {
    return this.openSubmissions >= BURST_SUBMISSIONS_MIN && this.submissions.hasOtherRequests;
  }

  /**
   * Waits for a request slot and returns a function that releases it, which must be called once.
   * @throws `gateway/too-many-streams`, or the signal's reason
   */
  take(address: string, signal?: AbortSignal): Promise<() => void> {
    this.submissions.noteOtherRequest();
    return this.takeSlot(address, signal);
  }

  /** Like `take`, for a job submission. Submissions queue among themselves first, so other requests overtake them. */
  async takeForSubmission(address: string, signal?: AbortSignal): Promise<() => void> {
    const slots = () => getSubmissionSlots(this.options.streamsPerClientMax);
    const held: (() => void)[] = [];
    const release = () => {
      for (const releaseSlot of held) releaseSlot();
    };
    try {
      held.push(await this.enter(`${address} submissions`, slots, SUBMISSION_SLOT_WAIT_MS, signal));
      // Submissions beyond an address's share do not count, so that one client cannot slow down the whole network.
      this.openSubmissions++;
      held.push(() => this.openSubmissions--);
      await this.submissions.turn();
      signal?.throwIfAborted();
      held.push(await this.takeSlot(address, signal));
      return release;
    } catch (error) {
      release();
      throw error;
    }
  }

  /** Takes a place for a page's wait for a change, apart from the slots. Returns undefined if none is free. */
  takeForWait(address: string): (() => void) | undefined {
    return this.waits.take(address, CHANGE_WAITS_PER_ADDRESS_MAX);
  }

  private takeSlot(address: string, signal?: AbortSignal): Promise<() => void> {
    return this.enter(address, () => this.options.streamsPerClientMax, GATEWAY_REQUEST_QUEUE_TIMEOUT_MS, signal);
  }

  private async enter(address: string, slots: () => number, waitMs: number, signal?: AbortSignal): Promise<() => void> {
    const client = this.clients.get(address) ?? { underWay: 0, line: new Set() };
    this.clients.set(address, client);
    if (client.line.size === 0 && client.underWay < slots()) client.underWay++;
    else await this.wait(client, waitMs, signal);
    return () => {
      client.underWay--;
      for (const admit of client.line) {
        if (client.underWay >= slots()) break;
        admit();
      }
      if (client.underWay === 0) this.clients.delete(address);
    };
  }

  private wait(client: Client, waitMs: number, signal: AbortSignal | undefined): Promise<void> {
    const tooMany = () => gatewayErrors('too-many-streams', { max: this.options.streamsPerClientMax });
    signal?.throwIfAborted();
    if (client.line.size >= QUEUED_REQUESTS_PER_CLIENT_MAX) throw tooMany();
    return new Promise((resolve, reject) => {
      const leaveQueue = () => {
        cancel();
        signal?.removeEventListener('abort', giveUp);
        client.line.delete(admit);
      };
      const admit = () => {
        leaveQueue();
        client.underWay++;
        resolve();
      };
      const giveUp = () => {
        leaveQueue();
        reject(signal?.aborted ? signal.reason : tooMany());
      };
      const cancel: Cancel = this.deps.clock.after(waitMs, giveUp);
      signal?.addEventListener('abort', giveUp);
      client.line.add(admit);
    });
  }
}

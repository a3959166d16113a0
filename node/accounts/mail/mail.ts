/**
 * This folder sends e-mail to users.
 *
 * The outgoing e-mail queue. A message is persisted before it is acknowledged, and stays on disk until the mail server
 * accepts it or rejects it permanently, or until it expires.
 */

import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { defineErrors, getErrorMessage, sanitiseForDisplay } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { deleteRows } from '../../../protocol/runtime/store/delete-rows.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { withoutControlCharacters } from '../../../protocol/runtime/text/text.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';

export const mailErrors = defineErrors('mail', {
  off: {
    kind: 'unavailable',
    say: 'This Galaxy cannot send e-mail.',
    mend: 'Contact the administrator.',
  },
  full: {
    kind: 'unavailable',
    say: 'The e-mail could not be queued because {max} messages are already waiting to be sent.',
    mend: "Try again later. The administrator can find the cause in the node's log.",
  },
  options: {
    kind: 'bad-request',
    say: 'The e-mail options are invalid: {reason}.',
    mend: 'Run `galaxy-node config show` to review the mail options.',
  },
});

const SUBJECT_CHARS_MAX = 500;
const TEXT_CHARS_MAX = 64 * 1024;

const letter = z.object({
  id: z.string().min(1).max(64),
  to: z.string().max(320),
  subject: z.string().max(SUBJECT_CHARS_MAX),
  text: z.string().max(TEXT_CHARS_MAX),
  replyTo: z.string().max(320).optional(),
  /** When the unsent message expires, in milliseconds since 1970. */
  until: z.number(),
});
export type MailMessage = z.output<typeof letter>;

export interface MailTransport {
  /**
   * Sends one e-mail. Passes a permanent failure to `onRejected` and resolves with `refused`. Rejects on a failure worth
   * retrying.
   */
  carry(letter: MailMessage, onRejected?: (error: unknown) => void): Promise<'accepted' | 'refused'>;
}

interface QueuedMessage {
  letter: MailMessage;
  tries: number;
  due: number;
  /** Why the last attempt failed. */
  failure?: string;
}

export const QUEUED_EMAILS_MAX = 1000;
const RETRY = { firstMs: 30_000, mostMs: 3_600_000 };

export class OutgoingMailQueue implements LifecycleService {
  /** Reports the id of each message that the mail server has accepted. */
  readonly accepted = new Listeners<string>();
  private readonly waiting = new Map<string, QueuedMessage>();
  private readonly background: BackgroundTasks;
  /** Ids of the messages that need no further attempt, but are still on disk. */
  private readonly finished = new Set<string>();
  private wakeup: WakeupSignal | undefined;

  constructor(
    private readonly deps: {
      store: Pick<KeyValueStore, 'commit' | 'iterate'>;
      clock: Clock;
      log: Logger;
      /** The mail transport. Undefined if this node does not send e-mail. */
      carrier: MailTransport | undefined;
    },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  get isOn(): boolean {
    return this.deps.carrier !== undefined;
  }

  get length(): number {
    return this.waiting.size;
  }

  /** Why the newest delayed message could not be sent, if there is one. */
  get problem(): string | undefined {
    return this.isOn ? [...this.waiting.values()].findLast(({ failure }) => failure)?.failure : undefined;
  }

  async start(): Promise<void> {
    if (!this.isOn) return;
    await this.load();
    this.scheduleNext();
  }

  /** Replaces the mail transport and retries queued messages immediately. Without a transport they stay on disk. */
  async use(carrier: MailTransport | undefined): Promise<void> {
    if (!this.isOn && carrier !== undefined) await this.load();
    this.deps.carrier = carrier;
    for (const item of this.waiting.values()) if (Number.isFinite(item.due)) item.due = 0;
    this.scheduleNext();
  }

  private async load(): Promise<void> {
    for await (const [key, bytes] of this.deps.store.iterate(NODE_DATABASE_NAMESPACES.mail)) {
      const found = letter.safeParse(JSON.parse(Buffer.from(bytes).toString()));
      if (found.success && !this.waiting.has(key)) this.waiting.set(key, { letter: found.data, tries: 0, due: 0 });
    }
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /**
   * Queues an e-mail, replacing any queued message with the same id, and resolves once it is on disk. With `persist:
   * false` it is queued in memory only.
   * @throws `mail/off`, `mail/full`
   */
  async send(message: MailMessage, { persist = true } = {}): Promise<void> {
    if (!this.isOn) throw mailErrors('off');
    if (this.waiting.size >= QUEUED_EMAILS_MAX && !this.waiting.has(message.id)) {
      this.deps.log.warn(
        { letter: message.id, waiting: QUEUED_EMAILS_MAX },
        'failed to queue an e-mail: the queue is full',
      );
      throw mailErrors('full', { max: QUEUED_EMAILS_MAX });
    }
    // Subjects and texts quote names and logs, which can have line breaks and any length.
    const subject = shorten(withoutControlCharacters(message.subject), SUBJECT_CHARS_MAX);
    const text = shorten(message.text, TEXT_CHARS_MAX);
    const item = { letter: letter.parse({ ...message, subject, text }), tries: 0, due: 0 };
    const before = this.waiting.get(message.id);
    // Reserve the queue slot before the await, so that concurrent sends cannot exceed the limit.
    this.waiting.set(message.id, { ...item, due: Number.POSITIVE_INFINITY });
    try {
      const row = { ns: NODE_DATABASE_NAMESPACES.mail, key: message.id, value: JSON.stringify(item.letter) };
      if (persist) await this.deps.store.commit([row]);
    } catch (error) {
      if (before) this.waiting.set(message.id, before);
      else this.waiting.delete(message.id);
      throw error;
    }
    this.waiting.set(message.id, item);
    this.scheduleNext();
  }

  /** Drops the unsent e-mails to and from an address. */
  erase(address: string): Promise<void> {
    const matches = ({ to, replyTo }: Partial<MailMessage> = {}) =>
      [to, replyTo].some((one) => one?.toLowerCase() === address.toLowerCase());
    // Search the in-memory queue too, because address verification e-mails are never written to disk.
    for (const [id, item] of this.waiting) if (matches(item.letter)) this.waiting.delete(id);
    return deleteRows(this.deps.store, NODE_DATABASE_NAMESPACES.mail, {}, (_id, value) =>
      matches(letter.safeParse(JSON.parse(value)).data),
    );
  }

  private scheduleNext(): void {
    if (this.wakeup !== undefined) {
      this.wakeup.wake();
      return;
    }
    const { clock } = this.deps;
    this.wakeup = new WakeupSignal(clock);
    this.background.repeat('sending e-mail', { clock, wakeup: this.wakeup, pass: () => this.sendNext() });
  }

  private async sendNext(): Promise<NextPass> {
    if (this.finished.size > 0) await this.removeFinished();
    const next = [...this.waiting.values()].sort((a, b) => a.due - b.due)[0];
    if (!this.isOn || next === undefined || next.due === Number.POSITIVE_INFINITY) return 'idle';
    const delay = next.due - this.deps.clock.monotonic();
    if (delay > 0) return delay;
    await this.attempt(next);
    return 'again';
  }

  private async attempt(item: QueuedMessage): Promise<void> {
    const { carrier, clock, log } = this.deps;
    const { id, to, until } = item.letter;
    const recordFailure = (error: unknown) => {
      // Servers quote the address, which could not be erased from the log.
      item.failure = sanitiseForDisplay(getErrorMessage(error).replaceAll(to, 'recipient'));
    };
    let outcome: 'accepted' | 'refused' | 'too old' = 'too old';
    if (until > clock.now() && carrier !== undefined) {
      try {
        // Shutdown does not wait for a slow server: the message is on disk and is sent after the next start.
        outcome = await raceWithAbortSignal(carrier.carry(item.letter, recordFailure), this.background.signal);
      } catch (error) {
        if (this.background.signal.aborted) return;
        recordFailure(error);
        item.tries += 1;
        const delay = getExponentialDelayMs(item.tries - 1, RETRY);
        item.due = clock.monotonic() + delay;
        log.warn({ letter: id, failure: item.failure, againInMs: delay }, 'failed to send an e-mail; will retry');
        return;
      }
    }
    if (outcome === 'accepted') log.info({ letter: id }, 'e-mail sent');
    else log.warn({ letter: id, reason: outcome, failure: item.failure }, 'gave up sending an e-mail');
    if (outcome === 'accepted') this.accepted.tell(id);
    // A newer message with the same id may have replaced this one in the meantime.
    if (this.waiting.get(id) !== item) return;
    this.waiting.delete(id);
    this.finished.add(id);
    await this.removeFinished();
  }

  private async removeFinished(): Promise<void> {
    for (const key of this.finished) {
      if (!this.waiting.has(key))
        await this.deps.store.commit([{ ns: NODE_DATABASE_NAMESPACES.mail, key, delete: true }]);
      this.finished.delete(key);
    }
  }
}

function shorten(text: string, max: number): string {
  return text.length > max ? `${text.slice(0, max - 1)}…` : text;
}

/**
 * E-mail that this node sends. A letter is on disk before anybody is told that it will come, and stays there until the
 * mail server has taken it, has refused it for good, or it is too old to be of use.
 */
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { defineErrors } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { deleteRows } from '../../../protocol/runtime/store/delete-rows.js';
import type { Store } from '../../../protocol/runtime/store/store.js';
import { pauseAfter } from '../../../protocol/runtime/waiting/backoff.js';
import { orAborted } from '../../../protocol/runtime/waiting/deadline.js';
import { NODE_NAMESPACE } from '../../namespaces.js';

export const mailErrors = defineErrors('mail', {
  off: {
    kind: 'unavailable',
    say: 'This Galaxy cannot send e-mail.',
    mend: 'Ask its administrator.',
  },
  full: {
    kind: 'unavailable',
    say: '{max} e-mails wait to be sent already; this one was not taken.',
    mend: 'Try again later; the administrator finds the reason in the log of the node.',
  },
  options: {
    kind: 'bad-request',
    say: 'The options of e-mail do not fit together: {reason}.',
    mend: '`galaxy-node config show` describes them.',
  },
});

const letter = z.object({
  id: z.string().min(1).max(64),
  to: z.string().max(320),
  subject: z.string().max(500),
  text: z.string().max(64 * 1024),
  replyTo: z.string().max(320).optional(),
  /** Milliseconds since 1970; after it the letter is of no use. */
  until: z.number(),
});
export type Letter = z.output<typeof letter>;

export interface Carrier {
  /** Rejects when another try may succeed. */
  carry(letter: Letter): Promise<'accepted' | 'refused'>;
}

export const LETTERS_MAX = 1000;
const RETRY = { firstMs: 30_000, mostMs: 3_600_000 };

export class Mail implements Part {
  private readonly waiting = new Map<string, { letter: Letter; tries: number; due: number }>();
  private readonly background: Background;
  private wake: (() => void) | undefined;
  private isSending = false;

  constructor(
    private readonly deps: {
      store: Pick<Store, 'commit' | 'iterate'>;
      clock: Clock;
      log: Logger;
      /** Left out: this node sends none. */
      carrier: Carrier | undefined;
    },
  ) {
    this.background = new Background({ log: deps.log });
  }

  get isOn(): boolean {
    return this.deps.carrier !== undefined;
  }

  async start(): Promise<void> {
    if (!this.isOn) return;
    await this.load();
    this.look();
  }

  /** Letters that wait are tried at once with the new carrier. Without one they stay on disk. */
  async use(carrier: Carrier | undefined): Promise<void> {
    if (!this.isOn && carrier !== undefined) await this.load();
    this.deps.carrier = carrier;
    for (const item of this.waiting.values()) if (Number.isFinite(item.due)) item.due = 0;
    this.look();
  }

  private async load(): Promise<void> {
    for await (const [key, bytes] of this.deps.store.iterate(NODE_NAMESPACE.mail)) {
      const found = letter.safeParse(JSON.parse(Buffer.from(bytes).toString()));
      if (found.success && !this.waiting.has(key)) this.waiting.set(key, { letter: found.data, tries: 0, due: 0 });
    }
  }

  async stop(): Promise<void> {
    this.wake?.();
    await this.background.stop();
  }

  /**
   * Resolves when the letter is on disk. One with the same id takes the place of one that still waits.
   * With `persist: false` the letter waits in memory only. Errors: `mail/off`, `mail/full`.
   */
  async send(wish: Letter, { persist = true } = {}): Promise<void> {
    if (!this.isOn) throw mailErrors('off');
    if (this.waiting.size >= LETTERS_MAX && !this.waiting.has(wish.id)) {
      this.deps.log.warn({ letter: wish.id, waiting: LETTERS_MAX }, 'an e-mail was not taken: too many wait');
      throw mailErrors('full', { max: LETTERS_MAX });
    }
    const item = { letter: letter.parse(wish), tries: 0, due: 0 };
    const before = this.waiting.get(wish.id);
    // Counted at once: many at the same moment are many.
    this.waiting.set(wish.id, { ...item, due: Number.POSITIVE_INFINITY });
    try {
      const row = { ns: NODE_NAMESPACE.mail, key: wish.id, value: JSON.stringify(item.letter) };
      if (persist) await this.deps.store.commit([row]);
    } catch (error) {
      if (before) this.waiting.set(wish.id, before);
      else this.waiting.delete(wish.id);
      throw error;
    }
    this.waiting.set(wish.id, item);
    this.look();
  }

  /** Drops the unsent letters to and from an address. */
  erase(address: string): Promise<void> {
    const matches = ({ to, replyTo }: Partial<Letter> = {}) =>
      [to, replyTo].some((one) => one?.toLowerCase() === address.toLowerCase());
    // Verification mail waits only in memory.
    for (const [id, item] of this.waiting) if (matches(item.letter)) this.waiting.delete(id);
    return deleteRows(this.deps.store, NODE_NAMESPACE.mail, {}, (_id, value) =>
      matches(letter.safeParse(JSON.parse(value)).data),
    );
  }

  private look(): void {
    this.wake?.();
    this.wake = undefined;
    if (!this.isOn || this.isSending || this.background.signal.aborted) return;
    const next = [...this.waiting.values()].sort((a, b) => a.due - b.due)[0];
    if (next === undefined || next.due === Number.POSITIVE_INFINITY) return;
    const delay = next.due - this.deps.clock.monotonic();
    if (delay > 0) {
      this.wake = this.deps.clock.after(delay, () => this.look());
      return;
    }
    this.isSending = true;
    this.background.run('sending e-mail', async () => {
      try {
        await this.attempt(next);
      } finally {
        this.isSending = false;
        this.look();
      }
    });
  }

  private async attempt(item: { letter: Letter; tries: number; due: number }): Promise<void> {
    const { carrier, clock, log, store } = this.deps;
    const { id, until } = item.letter;
    let end: 'accepted' | 'refused' | 'too old' = 'too old';
    if (until > clock.now() && carrier !== undefined) {
      try {
        // A stop does not wait for a slow server: the letter is on disk, and goes with the next start.
        end = await orAborted(carrier.carry(item.letter), this.background.signal);
      } catch (error) {
        if (this.background.signal.aborted) return;
        item.tries += 1;
        const delay = pauseAfter(item.tries - 1, RETRY);
        item.due = clock.monotonic() + delay;
        log.warn({ letter: id, err: error, againInMs: delay }, 'an e-mail was not sent yet');
        return;
      }
    }
    if (end === 'accepted') log.info({ letter: id }, 'an e-mail was sent');
    else log.warn({ letter: id, reason: end }, 'an e-mail was given up');
    // Another one may have taken its place meanwhile.
    if (this.waiting.get(id) !== item) return;
    this.waiting.delete(id);
    await store.commit([{ ns: NODE_NAMESPACE.mail, key: id, delete: true }]);
  }
}

/** Who has a request under way, or had one in the last minute: an open page asks every few seconds, a program at least while it waits. */
import type { Clock } from '../../../protocol/runtime/clock.js';

const AT_WORK_MS = 60_000;
/** The requests that one click makes follow each other within this time. */
const NOW_MS = 1000;

export class AtWork {
  /** Account → when it asked last, monotonic; who asked last is the last one. */
  private readonly askedAt = new Map<string, number>();
  /** Account → its requests under way; the door bounds their number. */
  private readonly underWay = new Map<string, number>();

  private begunAt = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: { clock: Pick<Clock, 'monotonic'> }) {}

  asked(account: string): void {
    this.askedAt.delete(account);
    this.askedAt.set(account, this.deps.clock.monotonic());
    this.forgetOld();
  }

  /** A request begins. What is returned is called once, at its end. */
  begin(account: string): () => void {
    this.begunAt = this.deps.clock.monotonic();
    this.underWay.set(account, (this.underWay.get(account) ?? 0) + 1);
    return () => {
      const left = (this.underWay.get(account) ?? 1) - 1;
      if (left > 0) this.underWay.set(account, left);
      else this.underWay.delete(account);
      this.asked(account);
    };
  }

  /** Only beginnings count: a download or a stream of events is under way for hours. */
  isAskedNow(): boolean {
    return this.deps.clock.monotonic() - this.begunAt < NOW_MS;
  }

  isAsking(account: string): boolean {
    return this.underWay.has(account);
  }

  /** Who asks now, or asked last, comes first. */
  accounts(): string[] {
    this.forgetOld();
    return [...new Set([...this.underWay.keys(), ...[...this.askedAt.keys()].reverse()])];
  }

  private forgetOld(): void {
    const since = this.deps.clock.monotonic() - AT_WORK_MS;
    for (const [account, at] of this.askedAt) {
      if (at >= since) return;
      this.askedAt.delete(account);
    }
  }
}

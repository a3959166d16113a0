/**
 * The places and the timer that all waiting pages share (docs/design/decisions/147-pages-wait.md). Each page's watch
 * looks for changes at every tick, so that no kind of change needs an event of its own.
 */
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { ChangeWaitPlaces } from '../../../protocol/runtime/http/change-waits.js';

const TICK_MS = 200;

export class PageWatches {
  readonly places: ChangeWaitPlaces;
  private hasStopped = false;
  private nextTick: Promise<void> | undefined;

  constructor(
    private readonly deps: { clock: Clock },
    watchesMax: number,
  ) {
    this.places = new ChangeWaitPlaces(watchesMax);
  }

  get isStopping(): boolean {
    return this.hasStopped;
  }

  /** Ends all watches at the next tick. */
  stop(): void {
    this.hasStopped = true;
  }

  untilNextTick(): Promise<void> {
    this.nextTick ??= sleep(this.deps.clock, TICK_MS).then(() => {
      this.nextTick = undefined;
    });
    return this.nextTick;
  }
}

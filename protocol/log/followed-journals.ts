/**
 * Records how far this holder has stored each peer's journals. The entries are always on disk first. Under a steady
 * stream of pushes a position is saved once a second, because it would cost each push a second fsync. After a restart
 * the sender then repeats at most that second, which changes nothing.
 */
import type { Clock } from '../runtime/clock.js';
import { type KeyValueStore, parseStoredJson } from '../runtime/store/store.js';
import { journalPositionSchema } from './exchange-calls.js';
import { PushAllowance } from './push-allowance.js';

const NS_FOLLOWED = 'log.followed';

export class FollowedJournals {
  /** The journals that were pushed to this process. Each start of a peer adds one. */
  private readonly journals = new Map<string, { position: number; saves: PushAllowance }>();

  constructor(private readonly deps: { store: Pick<KeyValueStore, 'get' | 'commit'>; clock: Clock }) {}

  async position(peer: string, writer: string): Promise<number> {
    const key = `${peer}/${writer}`;
    const known = this.journals.get(key)?.position;
    return known ?? journalPositionSchema.parse(parseStoredJson(await this.deps.store.get(NS_FOLLOWED, key)) ?? 0);
  }

  /** Call it once the entries up to `position` are on disk. Calls for one journal must not overlap. */
  async advance(peer: string, writer: string, position: number): Promise<void> {
    const key = `${peer}/${writer}`;
    const saves = this.journals.get(key)?.saves ?? new PushAllowance();
    if (saves.take(this.deps.clock.monotonic()))
      await this.deps.store.commit([{ ns: NS_FOLLOWED, key, value: JSON.stringify(position) }]);
    this.journals.set(key, { position, saves });
  }
}

/** Records how far this holder has stored each peer's journals. The entries are always on disk first. */
import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logging/logger.js';
import { type KeyValueStore, parseStoredJson } from '../runtime/store/store.js';
import { journalPositionSchema } from './exchange-calls.js';
import { PositionWriter } from './position-writer.js';

const NS_FOLLOWED = 'log.followed';

export class FollowedJournals {
  /** The journals that were pushed to this process. Each start of a peer adds one. */
  private readonly positions = new Map<string, number>();
  private readonly rows: PositionWriter;

  constructor(private readonly deps: { store: Pick<KeyValueStore, 'get' | 'commit'>; clock: Clock; logger: Logger }) {
    this.rows = new PositionWriter(deps);
  }

  async position(peer: string, writer: string): Promise<number> {
    const key = `${peer}/${writer}`;
    const known = this.positions.get(key);
    return known ?? journalPositionSchema.parse(parseStoredJson(await this.deps.store.get(NS_FOLLOWED, key)) ?? 0);
  }

  /** Call it once the entries up to `position` are on disk. Calls for one journal must not overlap. */
  async advance(peer: string, writer: string, position: number): Promise<void> {
    const key = `${peer}/${writer}`;
    await this.rows.advance({ ns: NS_FOLLOWED, key, value: JSON.stringify(position) });
    this.positions.set(key, position);
  }
}

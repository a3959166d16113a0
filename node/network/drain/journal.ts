/**
 * Persists the state of a drain. Each step is recorded before the next begins, so that the drain resumes after a crash.
 */
import { z } from 'zod';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';

const KEY = 'state';

const recordSchema = z.object({
  phase: z.enum(['draining', 'drained']),
  startedAt: z.number(),
  deadlineAt: z.number(),
  acceptCopies: z.number().int().positive().optional(),
  /** The leftovers that the operator has accepted; see `AcceptedDrainLeftovers`. */
  accepted: z.record(z.string(), z.record(z.string(), z.number())).optional(),
  abandon: z.boolean(),
  /** Whether the drain was started with `--now`, which ignores bandwidth limits and replication hours. */
  now: z.boolean().optional(),
  /** The names of the completed drain steps, in order of first completion. */
  done: z.array(z.string().max(64)).max(64),
  /** The time at which each drain step first started, by step name. */
  begun: z.record(z.string().max(64), z.number()),
  receipt: z.string().optional(),
});
export type PersistedDrainState = z.output<typeof recordSchema>;

export class NodeDrainStateStore {
  private current: PersistedDrainState | undefined;
  private readonly mutex = new Semaphore(1);

  constructor(private readonly deps: { store: Pick<KeyValueStore, 'get' | 'commit'> }) {}

  get record(): Readonly<PersistedDrainState> | undefined {
    return this.current;
  }

  async load(): Promise<void> {
    const bytes = await this.deps.store.get(NODE_DATABASE_NAMESPACES.drain, KEY);
    this.current = bytes === undefined ? undefined : recordSchema.parse(parseStoredJson(bytes));
  }

  /** Applies a change to the record, on disk first and then in memory. Updates are serialised, so that none is lost. */
  update(change: (record: Readonly<PersistedDrainState> | undefined) => PersistedDrainState): Promise<void> {
    return this.mutex.run(async () => {
      const next = recordSchema.parse(change(this.current));
      await this.deps.store.commit([{ ns: NODE_DATABASE_NAMESPACES.drain, key: KEY, value: JSON.stringify(next) }]);
      this.current = next;
    });
  }

  clear(): Promise<void> {
    return this.mutex.run(async () => {
      await this.deps.store.commit([{ ns: NODE_DATABASE_NAMESPACES.drain, key: KEY, delete: true }]);
      this.current = undefined;
    });
  }
}

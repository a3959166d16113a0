/** Reports how far a run is. Users differ too much for their number to say so, so their datasets and bytes count. */
import type { Clock } from '../../protocol/runtime/clock.js';
import type { AccountComparison } from './compare.js';
import type { ImportProgress } from './request.js';
import type { GalaxyDatabase } from './source/database.js';

const INTERVAL_MS = 250;
/** These take about as long as the records of one dataset. */
const BYTES_PER_STEP = 100_000;
const STEPS_PER_USER = 10;

export class ImportProgressReporter {
  private current: ImportProgress = { doing: '', done: 0, total: 0 };
  private sentAt = Number.NEGATIVE_INFINITY;
  /** The steps of the users who are done. */
  private settled = 0;

  constructor(
    private readonly clock: Pick<Clock, 'monotonic'>,
    private readonly send: (progress: ImportProgress) => void,
  ) {}

  begin(doing: string, total = 0): void {
    if (this.current.total > 0) this.send({ ...this.current, done: this.current.total });
    this.current = { doing, done: 0, total };
    this.send(this.current);
  }

  async beginData(doing: string, database: GalaxyDatabase, users: number): Promise<void> {
    let total = users * STEPS_PER_USER;
    for (const table of ['history_dataset_association', 'library_dataset_dataset_association']) {
      const [row] = await database.query(`SELECT 0 AS id, COUNT(*) AS items,
        SUM(CASE WHEN d.purged THEN 0 ELSE d.file_size END) AS size FROM ${table} i JOIN dataset d ON d.id = i.dataset_id`);
      total += Number(row?.items) + Number(row?.size ?? 0) / BYTES_PER_STEP;
    }
    this.begin(doing, total);
  }

  update(done: number, total = this.current.total): void {
    this.current = { ...this.current, done, total };
    const now = this.clock.monotonic();
    if (now - this.sentAt < INTERVAL_MS) return;
    this.sentAt = now;
    this.send({ ...this.current, done: Math.min(done, total) });
  }

  readonly addSteps = (steps = 1): void => this.update(this.current.done + steps);
  readonly addBytes = (bytes: number): void => this.addSteps(bytes / BYTES_PER_STEP);

  /** Also counts the files that were not read, because they are unchanged or shared. */
  settleUser({ datasets, libraryDatasets, bytes }: AccountComparison): void {
    this.settled +=
      STEPS_PER_USER + (datasets?.old ?? 0) + (libraryDatasets?.old ?? 0) + (bytes?.old ?? 0) / BYTES_PER_STEP;
    this.update(Math.max(this.settled, this.current.done));
  }
}

/**
 * Computes standard checksums of a dataset's files (the network itself identifies content by CID). Checksums are
 * computed on request, one at a time, and saved in the owner's account log under the blob id, so they stay valid when
 * the dataset changes.
 */
import { createHash } from 'node:crypto';
import { type FileHash, GALAXY_HASH_ALGORITHM_NAMES, getPrimaryFile } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { datasetErrors } from './errors.js';
import type { ComputedDatasetState } from './item-info.js';

export type ChecksumAlgorithm = FileHash['algorithm'];

export interface DatasetFileChecksum {
  algorithm: ChecksumAlgorithm;
  value: string;
  /** Path of the extra file that was hashed; undefined for the dataset's primary file. */
  path?: string;
}

export interface DatasetChecksumTask {
  id: string;
  /** Id of the dataset. Any user who can read the dataset may query this task. */
  dataset: string;
  state: 'STARTED' | 'SUCCESS' | 'FAILURE';
  /** The checksum, or the error message if the task failed. */
  result: string;
}

/** The part of the dataset service that is needed to read content. */
interface ContentReader {
  open(
    view: AccountView,
    id: string,
    options: { file?: string; signal: AbortSignal },
  ): Promise<{ file: { blob: string }; stream(): AsyncIterable<Uint8Array> }>;
}

export interface DatasetChecksumServiceDeps {
  log: Pick<AccountLog, 'append'>;
  datasets: ContentReader;
  clock: Clock;
  logger: Logger;
}

interface ChecksumRequest {
  algorithm: ChecksumAlgorithm;
  path?: string | undefined;
}

interface RunningTask {
  task: DatasetChecksumTask;
  done: Promise<void>;
}

const WAITING_MAX = 1000;
/** Maximum number of finished tasks retained for clients that are still polling. */
const FINISHED_MAX = 1000;

export class DatasetChecksumService implements LifecycleService {
  private readonly running = new Map<string, RunningTask>();
  private readonly finished = new LruCache<string, DatasetChecksumTask>(FINISHED_MAX);
  private readonly background: BackgroundTasks;
  private readonly semaphore = new Semaphore(1);

  constructor(private readonly deps: DatasetChecksumServiceDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /**
   * Starts a checksum task, or joins an identical one, and waits up to `ms` for it. `view` is the owner's account.
   * @throws `datasets/too-many-checksums`, and errors of `Datasets.open` that occur during the wait
   */
  async ask(
    view: AccountView,
    facts: ComputedDatasetState,
    request: ChecksumRequest,
    ms: number,
  ): Promise<DatasetChecksumTask> {
    const { algorithm, path } = request;
    const id = deriveEntityId(view.account, 'checksum', facts.id, algorithm, path ?? '');
    const known = getKnownChecksums(facts).find((one) => one.algorithm === algorithm && one.path === path);
    if (known) return this.end({ id, dataset: facts.id, state: 'SUCCESS', result: known.value });
    const running = this.running.get(id) ?? this.begin(id, view, facts, request);
    await waitAtMost(this.deps.clock, ms, running.done);
    return running.task;
  }

  task(id: string): DatasetChecksumTask | undefined {
    return this.running.get(id)?.task ?? this.finished.get(id);
  }

  private begin(
    id: string,
    view: AccountView,
    { id: dataset }: ComputedDatasetState,
    request: ChecksumRequest,
  ): RunningTask {
    if (this.running.size >= WAITING_MAX) throw datasetErrors('too-many-checksums', { max: WAITING_MAX });
    const task: DatasetChecksumTask = { id, dataset, state: 'STARTED', result: '' };
    const done = this.semaphore.run(async () => {
      try {
        task.result = await this.compute(view, dataset, request, this.background.signal);
        task.state = 'SUCCESS';
      } catch (error) {
        task.state = 'FAILURE';
        task.result = isDomainError(error) ? describeError(error) : 'The checksum could not be computed.';
        throw error;
      } finally {
        this.running.delete(id);
        this.end(task);
      }
    });
    this.background.run('computing a checksum', () =>
      done.catch((error: unknown) => {
        if (!isDomainError(error)) throw error;
      }),
    );
    const running = { task, done };
    this.running.set(id, running);
    return running;
  }

  private async compute(
    view: AccountView,
    id: string,
    { algorithm, path }: ChecksumRequest,
    signal: AbortSignal,
  ): Promise<string> {
    const { account } = view;
    const open = await this.deps.datasets.open(view, id, { signal, ...(path === undefined ? {} : { file: path }) });
    const hash = createHash(algorithm);
    for await (const bytes of open.stream()) {
      signal.throwIfAborted();
      hash.update(bytes);
    }
    const value = hash.digest('hex');
    const payload = { id, hashes: { [keyOf(algorithm, open.file.blob)]: value } };
    await this.deps.log
      .append(account, () => [{ type: 'dataset.hashed', payload }])
      .catch((error: unknown) => {
        // The append fails if this node is not the owner's home node. The caller still receives the checksum.
        if (!isDomainError(error)) throw error;
      });
    return value;
  }

  private end(task: DatasetChecksumTask): DatasetChecksumTask {
    this.finished.set(task.id, task);
    return task;
  }
}

/** Returns a dataset's known checksums: those verified at upload, and those computed since. */
export function getKnownChecksums({
  content,
  record,
}: Pick<ComputedDatasetState, 'content' | 'record'>): DatasetFileChecksum[] {
  const uploaded: DatasetFileChecksum[] = (content?.origin?.hashes ?? []).map(({ algorithm, value }) => ({
    algorithm,
    value,
  }));
  const { hashes } = record;
  if (hashes === undefined || content === undefined) return uploaded;
  const main = getPrimaryFile(content);
  const files: { blob: string; path?: string }[] = [
    ...(main ? [{ blob: main.id }] : []),
    ...content.files.filter(({ role }) => role !== 'primary').map(({ blob, path }) => ({ blob, path })),
  ];
  const computed = files.flatMap(({ blob, ...file }) =>
    HASH_FUNCTIONS.flatMap((algorithm): DatasetFileChecksum[] => {
      const value = hashes[keyOf(algorithm, blob)];
      return typeof value === 'string' ? [{ algorithm, value, ...file }] : [];
    }),
  );
  const isNew = (one: DatasetFileChecksum) =>
    !uploaded.some(({ algorithm }) => one.path === undefined && algorithm === one.algorithm);
  return [...uploaded, ...computed.filter(isNew)];
}

const HASH_FUNCTIONS = Object.keys(GALAXY_HASH_ALGORITHM_NAMES) as ChecksumAlgorithm[];

function keyOf(algorithm: ChecksumAlgorithm, blob: string): string {
  return `${algorithm} ${blob}`;
}

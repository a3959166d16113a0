/**
 * Checksums of a dataset's files by the functions that other programs know; the network itself names bytes by a CID. Each
 * is worked out when somebody asks for it, one after the other, and written into the owner's log beside the name of the
 * bytes that it is of: it holds for those, whatever becomes of the dataset.
 */
import { createHash } from 'node:crypto';
import { type FileHash, HASH_NAMES, mainFile } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { Limit } from '../../../protocol/runtime/waiting/limit.js';
import { derivedId } from '../../../protocol/wire/ids.js';
import { datasetErrors } from './errors.js';
import type { DatasetFacts } from './facts.js';

export type HashFunction = FileHash['algorithm'];

export interface Checksum {
  algorithm: HashFunction;
  value: string;
  /** One of its extra files; undefined: the dataset itself. */
  path?: string;
}

export interface ChecksumTask {
  id: string;
  /** Who may read it may know how far this is. */
  dataset: string;
  state: 'STARTED' | 'SUCCESS' | 'FAILURE';
  /** The checksum, or why there is none. */
  result: string;
}

/** The datasets. */
interface Contents {
  open(
    view: AccountView,
    id: string,
    options: { file?: string; signal: AbortSignal },
  ): Promise<{ file: { blob: string }; stream(): AsyncIterable<Uint8Array> }>;
}

export interface ChecksumsDeps {
  log: Pick<AccountLog, 'append'>;
  datasets: Contents;
  clock: Clock;
  logger: Logger;
}

interface Wish {
  algorithm: HashFunction;
  path?: string | undefined;
}

interface Running {
  task: ChecksumTask;
  done: Promise<void>;
}

const WAITING_MAX = 1000;
/** Tasks that have ended, for who still asks after them. */
const ENDED_MAX = 1000;

export class Checksums implements Part {
  private readonly running = new Map<string, Running>();
  private readonly ended = new Map<string, ChecksumTask>();
  private readonly background: Background;
  private readonly turns = new Limit(1);

  constructor(private readonly deps: ChecksumsDeps) {
    this.background = new Background({ log: deps.logger });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /**
   * Begins, or joins who has begun, and waits no longer than `ms` for the end. `view`: the owner's.
   * Errors: `datasets/too-many-checksums`, and within that time those of `Datasets.open`.
   */
  async ask(view: AccountView, facts: DatasetFacts, wish: Wish, ms: number): Promise<ChecksumTask> {
    const { algorithm, path } = wish;
    const id = derivedId(view.account, 'checksum', facts.id, algorithm, path ?? '');
    const known = checksumsOf(facts).find((one) => one.algorithm === algorithm && one.path === path);
    if (known) return this.end({ id, dataset: facts.id, state: 'SUCCESS', result: known.value });
    const running = this.running.get(id) ?? this.begin(id, view, facts, wish);
    await waitAtMost(this.deps.clock, ms, running.done);
    return running.task;
  }

  task(id: string): ChecksumTask | undefined {
    return this.running.get(id)?.task ?? this.ended.get(id);
  }

  private begin(id: string, view: AccountView, { id: dataset }: DatasetFacts, wish: Wish): Running {
    if (this.running.size >= WAITING_MAX) throw datasetErrors('too-many-checksums', { max: WAITING_MAX });
    const task: ChecksumTask = { id, dataset, state: 'STARTED', result: '' };
    const done = this.turns.run(async () => {
      try {
        task.result = await this.workOut(view, dataset, wish, this.background.signal);
        task.state = 'SUCCESS';
      } catch (error) {
        task.state = 'FAILURE';
        task.result = isDomainError(error) ? describeError(error) : 'It could not be worked out.';
        throw error;
      } finally {
        this.running.delete(id);
        this.end(task);
      }
    });
    this.background.run('a checksum', () =>
      done.catch((error: unknown) => {
        if (!isDomainError(error)) throw error;
      }),
    );
    const running = { task, done };
    this.running.set(id, running);
    return running;
  }

  private async workOut(
    view: AccountView,
    id: string,
    { algorithm, path }: Wish,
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
        // Another node is the home of its owner, and this one only has a copy: who asked is told all the same.
        if (!isDomainError(error)) throw error;
      });
    return value;
  }

  private end(task: ChecksumTask): ChecksumTask {
    this.ended.delete(task.id);
    this.ended.set(task.id, task);
    const [oldest] = this.ended.keys();
    if (this.ended.size > ENDED_MAX && oldest !== undefined) this.ended.delete(oldest);
    return task;
  }
}

/** Those that are known: what an upload was compared with, and what was worked out since. */
export function checksumsOf({ content, record }: Pick<DatasetFacts, 'content' | 'record'>): Checksum[] {
  const uploaded: Checksum[] = (content?.origin?.hashes ?? []).map(({ algorithm, value }) => ({ algorithm, value }));
  const { hashes } = record;
  if (hashes === undefined || content === undefined) return uploaded;
  const main = mainFile(content);
  const files: { blob: string; path?: string }[] = [
    ...(main ? [{ blob: main.id }] : []),
    ...content.files.filter(({ role }) => role !== 'primary').map(({ blob, path }) => ({ blob, path })),
  ];
  const worked = files.flatMap(({ blob, ...file }) =>
    HASH_FUNCTIONS.flatMap((algorithm): Checksum[] => {
      const value = hashes[keyOf(algorithm, blob)];
      return typeof value === 'string' ? [{ algorithm, value, ...file }] : [];
    }),
  );
  const isNew = (one: Checksum) =>
    !uploaded.some(({ algorithm }) => one.path === undefined && algorithm === one.algorithm);
  return [...uploaded, ...worked.filter(isNew)];
}

const HASH_FUNCTIONS = Object.keys(HASH_NAMES) as HashFunction[];

function keyOf(algorithm: HashFunction, blob: string): string {
  return `${algorithm} ${blob}`;
}

/**
 * Uploads test input files to the node, once per file even if several tests use it. Waits for jobs through events,
 * without polling.
 */

import { constants } from 'node:fs';
import { copyFile, mkdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { AccountView } from '../../../protocol/account/records.js';
import { getDatasetContent } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import type { DatasetCollectionService } from '../../data/collections/collections.js';
import type { NewCollectionElement } from '../../data/collections/new-collection.js';
import type { Datasets } from '../../data/datasets/datasets.js';
import { TERMINAL_JOB_STATES } from '../../data/datasets/job-state.js';
import { COMPRESSION_HEAD_BYTES, detectCompression, readLeadingFileBytes } from '../../formats/datatypes/prefix.js';
import type { JobService } from '../../jobs/job.js';
import type { ToolTestDataLocator } from './test-data.js';
import type { PlannedToolTestCollection, ToolTestInputFile } from './test-inputs.js';

/** Thrown when a test's input is missing, remote or cannot be uploaded. */
export class ToolTestInputUploadError extends Error {
  constructor(
    message: string,
    readonly kind: 'problem' | 'not-run',
  ) {
    super(message);
  }
}

export interface ToolTestInputUploaderDeps {
  jobs: Pick<JobService, 'submitFetch' | 'onChange' | 'local'>;
  log: Pick<AccountLog, 'view'>;
  datasets: Pick<Datasets, 'update'>;
  collections: Pick<DatasetCollectionService, 'create'>;
}

export class ToolTestInputUploader {
  private readonly uploads = new Map<string, Promise<string>>();
  private copies = 0;
  private readonly ended: JobWaiter;
  private readonly closing = new AbortController();
  /**
   * Aborts when the whole run finishes. Uploads are shared between tests, so one test's timeout must not cancel them.
   */
  private readonly signal: AbortSignal;

  constructor(
    private readonly deps: ToolTestInputUploaderDeps,
    private readonly options: { account: string; history: string; folder: string; signal: AbortSignal },
  ) {
    this.signal = AbortSignal.any([options.signal, this.closing.signal]);
    this.ended = new JobWaiter(deps, options.account);
  }

  close(): void {
    this.closing.abort();
    this.ended.close();
  }

  view(): Promise<AccountView> {
    return this.deps.log.view(this.options.account);
  }

  whenEnded(job: string, signal: AbortSignal): Promise<void> {
    return this.ended.when(job, signal);
  }

  /** Uploads a test file if necessary and returns its dataset id. `signal` aborts only this caller's wait. */
  async file(wanted: ToolTestInputFile, data: ToolTestDataLocator, signal: AbortSignal): Promise<string> {
    const path = data.find(wanted.file);
    if (path === undefined) {
      if (wanted.location !== undefined) {
        throw new ToolTestInputUploadError(
          `the file ${wanted.file} is remote (location=), and tool tests do not download files`,
          'not-run',
        );
      }
      const places = data.places.length > 0 ? `looked in ${data.places.join(', ')}` : 'no test-data folder was found';
      throw new ToolTestInputUploadError(`test-data has no file ${wanted.file} (${places})`, 'problem');
    }
    const key = JSON.stringify([path, wanted]);
    let uploading = this.uploads.get(key);
    if (uploading === undefined) {
      uploading = this.upload(path, wanted);
      this.uploads.set(key, uploading);
      uploading.catch(() => this.uploads.delete(key));
    }
    return raceWithAbortSignal(uploading, signal);
  }

  /** Uploads the elements, creates the collection and returns its id. */
  async collection(wanted: PlannedToolTestCollection, data: ToolTestDataLocator, signal: AbortSignal): Promise<string> {
    const elements = await this.elements(wanted, data, signal);
    const { account, history } = this.options;
    const collection = await this.deps.collections.create(account, {
      history,
      name: wanted.name,
      type: wanted.type,
      elements,
      copyElements: false,
      hideSource: false,
    });
    return collection.id;
  }

  private elements(
    wanted: PlannedToolTestCollection,
    data: ToolTestDataLocator,
    signal: AbortSignal,
  ): Promise<NewCollectionElement[]> {
    return Promise.all(
      wanted.elements.map(async ({ identifier, file, collection }): Promise<NewCollectionElement> => {
        if (collection) return { identifier, elements: await this.elements(collection, data, signal) };
        return { identifier, dataset: await this.file(file as ToolTestInputFile, data, signal) };
      }),
    );
  }

  private async upload(path: string, wanted: ToolTestInputFile): Promise<string> {
    const { account, history, folder } = this.options;
    await mkdir(folder, { recursive: true, mode: 0o700 });
    this.copies += 1;
    // Upload a copy, because the upload job consumes its source file.
    const copy = join(folder, `${this.copies}-${basename(path)}`);
    await copyFile(path, copy, constants.COPYFILE_FICLONE);
    const { job, outputs } = await this.deps.jobs.submitFetch(account, {
      history,
      tool: '__DATA_FETCH__',
      items: [
        {
          name: wanted.name,
          extension: wanted.ftype ?? 'auto',
          genomeBuild: wanted.dbkey ?? '?',
          toPosixLines: true,
          spaceToTab: false,
          autoDecompress: await isGzip(path),
          tags: wanted.tags,
          source: { kind: 'file', path: copy },
        },
      ],
    });
    await this.whenEnded(job, this.signal);
    const id = Object.values(outputs)[0] as string;
    const view = await this.view();
    const dataset = view.get('dataset', id);
    const content = dataset && getDatasetContent(view, dataset);
    if (content === undefined || content.state === 'error') {
      throw new ToolTestInputUploadError(
        `${wanted.file} could not be uploaded: ${content?.info ?? 'the upload job produced no dataset'}`,
        'problem',
      );
    }
    const info = wanted.edits.find(({ type }) => type === 'info')?.value;
    if (Object.keys(wanted.metadata).length > 0 || info !== undefined) {
      await this.deps.datasets.update(account, id, {
        ...(info === undefined ? {} : { info }),
        metadata: { ...wanted.metadata },
      });
    }
    return id;
  }
}

/** Waits for the jobs of one account to finish, using job change events. */
class JobWaiter {
  private readonly waiting = new Map<string, Set<() => void>>();
  private readonly off: () => void;

  constructor(
    private readonly deps: Pick<ToolTestInputUploaderDeps, 'jobs' | 'log'>,
    private readonly account: string,
  ) {
    this.off = deps.jobs.onChange(({ account: whose, job, state }) => {
      if (whose !== account || !(TERMINAL_JOB_STATES.has(state) || state === 'paused')) return;
      for (const notify of this.waiting.get(job) ?? []) notify();
      this.waiting.delete(job);
    });
  }

  close(): void {
    this.off();
  }

  /** Resolves when the job has finished or is paused. Rejects with the signal's reason on abort. */
  async when(job: string, signal: AbortSignal): Promise<void> {
    const finished = new Promise<void>((resolve) => {
      const waiting = this.waiting.get(job) ?? new Set();
      this.waiting.set(job, waiting.add(resolve));
    });
    // The job may have finished or paused before the listener was registered.
    if (this.deps.jobs.local(job)?.state === 'paused') return;
    const view = await this.deps.log.view(this.account);
    if (view.get('job', job)?.outcome === undefined) await raceWithAbortSignal(finished, signal);
  }
}

async function isGzip(path: string): Promise<boolean> {
  return detectCompression((await readLeadingFileBytes(path, COMPRESSION_HEAD_BYTES)).bytes) === 'gzip';
}

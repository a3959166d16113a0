/**
 * Uploads test input files to the node, once per file even if several tests use it. Waits for jobs through events,
 * without polling.
 */

import { constants } from 'node:fs';
import { copyFile, mkdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { DatasetContent } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { getDatasetContent } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import type { DatasetCollectionService } from '../../data/collections/collections.js';
import type { NewCollectionElement } from '../../data/collections/new-collection.js';
import type { Datasets } from '../../data/datasets/datasets.js';
import { TERMINAL_JOB_STATES } from '../../data/datasets/job-state.js';
import { compositeFiles, renderCompositeIndexPage } from '../../formats/datatypes/composite.js';
import { COMPRESSION_HEAD_BYTES, detectCompression, readLeadingFileBytes } from '../../formats/datatypes/prefix.js';
import type { JobService, UploadJobItem, UploadSource } from '../../jobs/job.js';
import { planCompositeUpload } from '../../jobs/upload/composite-upload.js';
import type { ToolTestDataLocator } from './test-data.js';
import type { PlannedToolTestCollection, ToolTestInputFile } from './test-inputs.js';

/** Thrown when a test's input is missing, or cannot be downloaded or uploaded. */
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
  blobs: Pick<BlobStore, 'path'>;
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
    const paths: string[] = [];
    for (const name of wanted.parts ?? [wanted.file]) {
      const path = data.find(name) ?? (wanted.location && (await this.download(wanted.location, signal)));
      if (!path) {
        const places = data.places.length > 0 ? `looked in ${data.places.join(', ')}` : 'no test-data folder was found';
        throw new ToolTestInputUploadError(`test-data has no file ${name} (${places})`, 'problem');
      }
      paths.push(path);
    }
    return this.once(JSON.stringify([paths, wanted]), signal, () => this.upload(paths, wanted));
  }

  /**
   * Downloads a file like an upload by URL, and returns the path of its unchanged content. Without a network, the tests
   * that need the file are not run.
   */
  download(url: string, signal: AbortSignal): Promise<string> {
    return this.once(url, signal, async () => {
      const { content } = await this.store({ name: 'Test data', extension: 'data', source: { kind: 'url', url } });
      const blob = content?.files.find(({ role }) => role === 'primary')?.blob;
      if (blob !== undefined && content?.state !== 'error') return this.deps.blobs.path(blob);
      throw new ToolTestInputUploadError(`a remote file (location=) is not available: ${content?.info}`, 'not-run');
    });
  }

  private once(key: string, signal: AbortSignal, start: () => Promise<string>): Promise<string> {
    let uploading = this.uploads.get(key);
    if (uploading === undefined) {
      uploading = start();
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

  /** Copies a file for an upload job, which consumes its source. */
  private async copy(path: string): Promise<UploadSource> {
    const { folder } = this.options;
    await mkdir(folder, { recursive: true, mode: 0o700 });
    this.copies += 1;
    const copy = join(folder, `${this.copies}-${basename(path)}`);
    await copyFile(path, copy, constants.COPYFILE_FICLONE);
    return { kind: 'file', path: copy };
  }

  /** Runs an upload job for one dataset, which by default is stored unchanged. */
  private async store(
    item: Pick<UploadJobItem, 'name' | 'extension' | 'source'> & Partial<UploadJobItem>,
  ): Promise<{ id: string; content: DatasetContent | undefined }> {
    const { account, history } = this.options;
    const { job, outputs } = await this.deps.jobs.submitFetch(account, {
      history,
      tool: '__DATA_FETCH__',
      items: [{ genomeBuild: '?', toPosixLines: false, spaceToTab: false, autoDecompress: false, tags: [], ...item }],
    });
    await this.whenEnded(job, this.signal);
    const id = Object.values(outputs)[0] as string;
    const view = await this.view();
    const dataset = view.get('dataset', id);
    return { id, content: dataset && getDatasetContent(view, dataset) };
  }

  private async planFiles(
    paths: readonly string[],
    { name, ftype: extension = '', parts: names, metadata }: ToolTestInputFile,
  ): Promise<Pick<UploadJobItem, 'source'> & Partial<UploadJobItem>> {
    const [first = ''] = paths;
    if (names === undefined)
      return { source: await this.copy(first), toPosixLines: true, autoDecompress: await isGzip(first) };
    const parts = await Promise.all(
      paths.map(async (path, index) => ({
        name: basename(names[index] ?? ''),
        source: await this.copy(path),
        spaceToTab: false,
      })),
    );
    if (compositeFiles(extension)) return planCompositeUpload({ extension, name, baseName: metadata.base_name, parts });
    // The files of a datatype that only tools create keep their names.
    const text = renderCompositeIndexPage(
      name,
      parts.map((part) => part.name),
    );
    return {
      source: { kind: 'text', text },
      isPage: true,
      extra: parts.map(({ name: path, source }) => ({ path, source })),
    };
  }

  private async upload(paths: readonly string[], wanted: ToolTestInputFile): Promise<string> {
    const { account } = this.options;
    const { id, content } = await this.store({
      name: wanted.name,
      extension: wanted.ftype ?? 'auto',
      genomeBuild: wanted.dbkey ?? '?',
      tags: wanted.tags,
      ...(await this.planFiles(paths, wanted)),
    });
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
export class JobWaiter {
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

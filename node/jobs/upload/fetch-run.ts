/**
 * This folder implements upload jobs, which turn files, pasted text and URLs into datasets.
 *
 * This file runs an upload: it first downloads all remote files, and then extracts archives and converts each file
 * (fetch.ts) to a declared or discovered output. An error affects only its own file, but a collection with a failed
 * file fails as a whole unless the user allows that.
 */

import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import type { SharedSlots } from '../../../protocol/runtime/waiting/shared-slots.js';
import { findCollectionTypeMismatch } from '../../data/collections/new-collection.js';
import { INLINE_BASE64_URL_SCHEME } from '../../data/datasets/origin-uri.js';
import {
  type ExtractedArchiveFile,
  isArchive,
  readBagItPayload,
  stripCommonRootFolder,
  unpackArchive,
} from '../../formats/archives/archive.js';
import { renderCompositeIndexPage } from '../../formats/datatypes/composite.js';
import type { ContentScan } from '../../formats/datatypes/content-scan.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import type { RemoteFileRequest } from '../../remote/download.js';
import { DISCOVERED_DATASETS_MAX } from '../../toolbox/outputs/discovery-limit.js';
import { isOutOfSpaceError, writeWithSpaceCheck } from '../disk-space.js';
import type { UploadArchiveExtractionOptions } from '../job.js';
import { describeJobOutputError, failedOutputResult } from '../outputs/collect.js';
import {
  getJobRunFolderPaths,
  type JobRunOutputResult,
  type JobRunResult,
  type JobRunSpec,
  type JobRunWorkload,
  type UploadJobFileSpec,
} from '../run-spec.js';
import { buildDeferredOutput, getUploadSourceAndHashes, guessDeferredDatatype } from '../submit/deferred.js';
import { convertUploadedFile } from './fetch.js';
import { checkHashes, linkFileAsDataset } from './fetch-link.js';
import { findKeptFile, keepFile, removeKeptFile } from './kept-files.js';
import { RemoteFileDownloader, type RemoteFileDownloaderDeps } from './remote-files.js';
import { writeAndScan } from './scanned-write.js';
import type { UploadSizeOptions } from './unpack-upload.js';

export interface UploadJobDeps extends RemoteFileDownloaderDeps {
  datatypes: Datatypes;
  /** Shared by all transfers of a handler. */
  conversions: Pick<SharedSlots, 'run'>;
  /** Creates the output's index file, if its datatype has one. */
  indexed: (result: JobRunOutputResult) => Promise<JobRunOutputResult>;
}

type FetchWork = Extract<JobRunWorkload, { kind: 'fetch' }>;
type Fetched = Pick<JobRunResult, 'state' | 'outputs' | 'found' | 'elements' | 'message'>;

interface DownloadedFile {
  /** The name that the server suggests. */
  name?: string | undefined;
  scan?: ContentScan | undefined;
}

type Download = DownloadedFile | { error: unknown };

/** Transfers take no job slot, so these limits keep their unpacking and conversion from overloading the machine. */
export const TRANSFER_CONVERSION_LIMITS = { totalMax: 2, perOwnerMax: 1 };
const MESSAGES_MAX = 20;
const PROGRESS_INTERVAL_MS = 2000;

export function runUploadJob(
  deps: UploadJobDeps,
  spec: JobRunSpec,
  work: FetchWork,
  signal: AbortSignal,
): Promise<Fetched> {
  return new UploadRun(deps, spec, work, signal).run();
}

class UploadRun {
  private readonly outputs: JobRunOutputResult[] = [];
  private readonly found: { item: UploadJobFileSpec; result: JobRunOutputResult & { file: string } }[] = [];
  /** Error messages by collection name. */
  private readonly problems = new Map<string, string[]>();
  private readonly limits: UploadSizeOptions;
  private readonly downloader: RemoteFileDownloader;

  constructor(
    private readonly deps: UploadJobDeps,
    private readonly spec: JobRunSpec,
    private readonly work: FetchWork,
    private readonly signal: AbortSignal,
  ) {
    const { fetchBytesMax: bytesMax, minFreeBytes = 0 } = spec.limits;
    this.limits = { bytesMax, minFreeBytes, signal };
    const { privateHosts = [], fileSources = [], fileSourceFolder: stateFolder } = spec.limits;
    const options = { bytesMax, minFreeBytes, signal, privateHosts, fileSources, stateFolder, folder: spec.folder };
    this.downloader = new RemoteFileDownloader(deps, options);
  }

  async run(): Promise<Fetched> {
    await mkdir(getJobRunFolderPaths(this.spec.folder).found, { recursive: true, mode: 0o700 });
    try {
      await this.processAll(await this.downloadAll());
    } catch (error) {
      // A job that waits for free space must not keep the disk full.
      if (isOutOfSpaceError(error)) for (const item of this.work.items) await removeDownloads(item);
      throw error;
    }
    const elements: NonNullable<JobRunResult['elements']> = {};
    const dropped = new Set<string>();
    for (const { name, collectionType, emptyLists } of this.work.collections ?? []) {
      const members = this.found.filter(({ item }) => item.place?.collection === name);
      const places = members.map(({ item }) => item.place?.identifiers ?? []);
      const mismatch = this.problems.has(name)
        ? undefined
        : findCollectionTypeMismatch(collectionType, places, emptyLists);
      if (mismatch !== undefined) this.problems.set(name, [`The collection cannot be created: ${mismatch}.`]);
      if (this.problems.has(name)) dropped.add(name);
      else elements[name] = members.map(({ result }, at) => ({ identifiers: places[at] ?? [], key: result.name }));
    }
    const found = this.found.filter(({ item }) => !dropped.has(item.place?.collection ?? ''));
    const singles = [
      ...this.outputs,
      ...found.filter(({ item }) => !item.place?.collection).map(({ result }) => result),
    ];
    const failed = singles.filter(({ state }) => state === 'error');
    const isFailed = dropped.size > 0 || (singles.length > 0 && failed.length === singles.length);
    const sentences = [...[...this.problems.values()].flat(), ...failed.map(({ info }) => info)];
    const left = sentences.length - MESSAGES_MAX;
    const summary = [...sentences.slice(0, MESSAGES_MAX), ...(left > 0 ? [`… and ${left} more`] : [])].join('\n');
    return {
      state: isFailed ? 'error' : 'ok',
      outputs: this.outputs,
      ...(found.length > 0 ? { found: found.map(({ item, result }) => asFound(item, result)) } : {}),
      ...(Object.keys(elements).length > 0 ? { elements } : {}),
      ...(summary ? { message: summary } : {}),
    };
  }

  private async processAll(downloads: readonly Download[]): Promise<void> {
    const { clock, conversions, tell } = this.deps;
    const { items, transfer } = this.work;
    let reportedAt = Number.NEGATIVE_INFINITY;
    if (transfer) tell('waiting to convert the downloaded files');
    for (const [index, item] of items.entries()) {
      const process = () => {
        if (transfer && clock.monotonic() - reportedAt >= PROGRESS_INTERVAL_MS) {
          reportedAt = clock.monotonic();
          tell(`converting ${this.nameOf(index, item.name).slice(0, 255)}`);
        }
        return this.processItem(item, index, downloads[index] ?? {});
      };
      await (transfer ? conversions.run(transfer.account, this.signal, process) : process());
    }
  }

  private async processItem(item: UploadJobFileSpec, index: number, download: Download): Promise<void> {
    this.signal.throwIfAborted();
    const unpacked = `${getJobRunFolderPaths(this.spec.folder).temporary}/archive-${index}`;
    try {
      if (item.isDeferred) {
        const extension = guessDeferredDatatype(this.deps.datatypes, item);
        return await this.recordResult(item, buildDeferredOutput(item, extension));
      }
      if (item.link) {
        const linked = await linkFileAsDataset(this.deps, item, this.spec.limits.fileSources ?? [], this.deps.clock);
        return await this.recordResult(item, { ...linked, ...getUploadSourceAndHashes(item) });
      }
      if ('error' in download) throw download.error;
      const { name: serverName, scan } = download;
      await checkHashes(item.source, item.hashes);
      const naming = item.takesServerName && serverName !== undefined ? { label: serverName } : {};
      const whole = await this.withExtra({ ...item, scan }, `${unpacked}-extra`);
      if (item.archive === undefined) await this.convertItem(whole, { ...getUploadSourceAndHashes(item), ...naming });
      else for (const one of await this.extractItems(item, unpacked)) await this.convertItem(one);
    } catch (error) {
      this.signal.throwIfAborted();
      if (isOutOfSpaceError(error)) throw error;
      await this.recordResult(item, failedOutputResult(item.output, describeJobOutputError(error)));
    } finally {
      if (!this.work.transfer) await removeDownloads(item);
      for (const one of [unpacked, `${unpacked}-extra`]) await rm(one, { recursive: true, force: true });
    }
  }

  private async convertItem(
    item: UploadJobFileSpec,
    origin: Pick<JobRunOutputResult, 'origin' | 'label'> = {},
  ): Promise<void> {
    this.signal.throwIfAborted();
    const converted = await this.deps.indexed(await convertUploadedFile(this.deps, item, this.limits));
    await this.recordResult(item, converted.state === 'error' ? converted : { ...converted, ...origin });
  }

  private async recordResult(item: UploadJobFileSpec, result: JobRunOutputResult): Promise<void> {
    const { place } = item;
    if (place === undefined) {
      this.outputs.push(result);
      return;
    }
    const { collection, mayFail } = place;
    if (result.state === 'error' && collection !== undefined && !mayFail) {
      const problems = this.problems.get(collection) ?? [];
      this.problems.set(collection, [...problems, `${place.identifiers.join(', ') || item.name}: ${result.info}`]);
      return;
    }
    const { file } = item.output;
    // Every discovered output needs a file, so create an empty one for a failed item.
    if (result.file === undefined) await writeFile(file, '');
    this.found.push({ item, result: { ...result, file } });
  }

  /** Downloads the files of all items. An item whose download has failed gets the error. */
  private async downloadAll(): Promise<Download[]> {
    const downloads = [];
    for (const [index, item] of this.work.items.entries()) {
      this.signal.throwIfAborted();
      const download = this.downloadItem(item, index).catch((error: unknown) => {
        this.signal.throwIfAborted();
        if (isOutOfSpaceError(error)) throw error;
        return { error };
      });
      downloads.push(await download);
    }
    return downloads;
  }

  private async downloadItem(item: UploadJobFileSpec, index: number): Promise<DownloadedFile> {
    if (item.isDeferred || item.link) return {};
    const { remote, source, output } = item;
    const main = remote
      ? await this.download(remote, source, this.nameOf(index, item.name), output.extension.endsWith('.gz'))
      : { scan: item.scan };
    for (const { remote, file, path } of item.extra ?? [])
      if (remote) await this.download(remote, file, this.nameOf(index, path), false);
    return main;
  }

  private async download(
    remote: RemoteFileRequest,
    target: string,
    shown: string,
    keepsGzip: boolean,
  ): Promise<DownloadedFile> {
    const kept = await findKeptFile(target);
    if (kept) return { name: kept.name };
    // A file that was cut off stays in the run's folder, and goes with it.
    const partial = `${getJobRunFolderPaths(this.spec.folder).temporary}/download`;
    const file: DownloadedFile = {};
    if (remote.url.startsWith(INLINE_BASE64_URL_SCHEME)) {
      await writeFile(partial, Buffer.from(remote.url.slice(INLINE_BASE64_URL_SCHEME.length), 'base64'));
    } else {
      const onName = (name: string) => Object.assign(file, { name });
      const save = (bytes: AsyncIterable<Buffer>) => writeAndScan(bytes, partial, this.limits);
      file.scan = await this.downloader.download(remote, shown, save, { keepsGzip, onName }).catch(async (error) => {
        await rm(partial, { force: true });
        throw error;
      });
    }
    if (this.work.transfer) await keepFile(partial, target, { name: file.name, hashed: file.scan?.hashed });
    else await rename(partial, target);
    return file;
  }

  private nameOf(index: number, name: string): string {
    const { length } = this.work.items;
    return `${length > 1 ? `${index + 1} of ${length}, ` : ''}${name}`;
  }

  /** Returns the item with its archives of extra files replaced by their extracted contents. */
  private async withExtra(item: UploadJobFileSpec, folder: string): Promise<UploadJobFileSpec> {
    if (!item.extra?.some(({ archive }) => archive !== undefined)) return item;
    const extra: NonNullable<UploadJobFileSpec['extra']> = [];
    for (const [index, one] of item.extra.entries()) {
      const detects = one.archive?.kind === 'detect';
      const archive = detects && !(await isArchive(one.file)) ? undefined : one.archive;
      const files = archive && (await this.filesIn(one.file, archive, `${folder}/${index}`));
      const prefix = detects || one.path === '' ? '' : `${one.path}/`;
      if (files === undefined) extra.push(one);
      else extra.push(...files.map(({ path, file }) => ({ path: `${prefix}${path}`, file })));
    }
    if (!item.isPage) return { ...item, extra };
    // The page that was written at submission could not list the contents of an archive.
    const source = `${folder}/page`;
    await writeFile(
      source,
      renderCompositeIndexPage(
        item.name,
        extra.map(({ path }) => path),
      ),
    );
    return { ...item, source, extra };
  }

  private async filesIn(
    source: string,
    archive: UploadArchiveExtractionOptions,
    folder: string,
  ): Promise<ExtractedArchiveFile[]> {
    await mkdir(folder, { recursive: true, mode: 0o700 });
    let left = this.limits.bytesMax;
    const all = await unpackArchive(source, {
      folder,
      filesMax: DISCOVERED_DATASETS_MAX,
      rejectsAbsolutePaths: archive.kind === 'detect',
      write: (content, file) => {
        const bounded = atMost(content, left, (bytes) => {
          left -= bytes;
        });
        return writeWithSpaceCheck(bounded, file, this.limits);
      },
    });
    const payload = archive.kind === 'bag' ? await readBagItPayload(all) : all;
    const files = archive.dropsRoot ? stripCommonRootFolder(payload) : payload;
    if (files.length === 0) throw new Error('There are no files in the archive.');
    return files;
  }

  /** Extracts an archive and returns one upload item per file. */
  private async extractItems(item: UploadJobFileSpec, folder: string): Promise<UploadJobFileSpec[]> {
    const { archive, place, remote: _, extra = [], hashes: __, ...rest } = item;
    if (archive === undefined) return [];
    const isFolder = archive.kind === 'bag' && !(await isArchive(item.source));
    const files = await (isFolder ? readBagItPayload(extra) : this.filesIn(item.source, archive, folder));
    if (files.length === 0) throw new Error('The BagIt bag has no files in its folder "data".');
    return files.map(({ path, file }, number) => {
      const parts = path.split('/');
      const name = parts.at(-1) ?? path;
      const { output } = item;
      return {
        ...rest,
        name,
        source: file,
        place: { ...place, identifiers: [...(place?.identifiers ?? []), ...parts] },
        output: { ...output, name: `${output.name}/${number}`, file: `${output.file}-${number}` },
      };
    });
  }
}

async function removeDownloads({ remote, source, extra = [] }: UploadJobFileSpec): Promise<void> {
  for (const one of [{ remote, file: source }, ...extra]) if (one.remote) await removeKeptFile(one.file);
}

async function* atMost(
  content: AsyncIterable<Buffer>,
  bytesMax: number,
  onRead: (bytes: number) => void,
): AsyncGenerator<Buffer> {
  let bytes = 0;
  for await (const chunk of content) {
    bytes += chunk.length;
    if (bytes > bytesMax) throw new Error("The extracted archive exceeds this node's upload size limit.");
    onRead(chunk.length);
    yield chunk;
  }
}

function asFound(
  { place, name, createdFrom, tags = [], genomeBuild }: UploadJobFileSpec,
  result: JobRunOutputResult & { file: string },
) {
  return {
    ...result,
    key: result.name,
    name,
    ...(createdFrom === undefined ? {} : { createdFrom }),
    visible: place?.collection === undefined,
    ...(tags.length > 0 ? { tags } : {}),
    ...(genomeBuild === undefined ? {} : { genomeBuild }),
  };
}

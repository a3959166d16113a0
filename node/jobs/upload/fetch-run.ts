/**
 * This folder implements upload jobs, which turn files, pasted text and URLs into datasets.
 *
 * This file runs an upload: it downloads remote files, extracts archives and converts each file (fetch.ts) to a
 * declared or discovered output. An error affects only its own file, but a collection with a failed file fails as a
 * whole unless the user allows that.
 */

import { mkdir, rm, writeFile } from 'node:fs/promises';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { formatGalaxySize } from '../../../protocol/runtime/text/amounts.js';
import { findCollectionTypeMismatch } from '../../data/collections/new-collection.js';
import { INLINE_BASE64_URL_SCHEME } from '../../data/datasets/origin-uri.js';
import { getUriRoot, isFileSourceUri, parseFileSourceUri } from '../../data/file-sources/file-sources.js';
import { SourceOutage } from '../../data/file-sources/source-outage.js';
import { readFromFileSource } from '../../data/file-sources/sources.js';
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
import {
  download,
  type RemoteFileRequest,
  UnresumableDownloadError,
  type UrlDownloadDeps,
  type UrlDownloadOptions,
} from '../../remote/download.js';
import { DISCOVERED_DATASETS_MAX } from '../../toolbox/outputs/discovery-limit.js';
import { getFreeDiskBytes, InsufficientSpaceError, isOutOfSpaceError, writeWithSpaceCheck } from '../disk-space.js';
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
import { writeAndScan } from './scanned-write.js';
import type { UploadSizeOptions } from './unpack-upload.js';

export interface UploadJobDeps extends Pick<UrlDownloadDeps, 'resolve' | 'pauses'> {
  datatypes: Datatypes;
  clock: Clock;
  /** Creates the output's index file, if its datatype has one. */
  indexed: (result: JobRunOutputResult) => Promise<JobRunOutputResult>;
  /** Reports the upload's current activity, such as "downloading x". */
  tell: (text: string) => void;
}

type FetchWork = Extract<JobRunWorkload, { kind: 'fetch' }>;
type Fetched = Pick<JobRunResult, 'state' | 'outputs' | 'found' | 'elements' | 'message'>;

/** Maximum number of attempts to download a file from the start, if the server cannot resume. */
const DOWNLOADS_MAX = 3;
/** How long one download waits for a server that limits its request rate. The job keeps its slot meanwhile. */
const WAIT_MAX_MS = 10 * 60_000;
const PROGRESS_INTERVAL_MS = 2000;
const MESSAGES_MAX = 20;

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
  /** By the root of the source's URIs. */
  private readonly outages = new Map<string, SourceOutage>();
  private reportedAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly deps: UploadJobDeps,
    private readonly spec: JobRunSpec,
    private readonly work: FetchWork,
    private readonly signal: AbortSignal,
  ) {
    const { fetchBytesMax: bytesMax, minFreeBytes = 0 } = spec.limits;
    this.limits = { bytesMax, minFreeBytes, signal };
  }

  async run(): Promise<Fetched> {
    await mkdir(getJobRunFolderPaths(this.spec.folder).found, { recursive: true, mode: 0o700 });
    for (const [index, item] of this.work.items.entries()) await this.processItem(item, index);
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

  private async processItem(item: UploadJobFileSpec, index: number): Promise<void> {
    this.signal.throwIfAborted();
    const fetched = [item.remote && item.source, ...(item.extra ?? []).map(({ remote, file }) => remote && file)];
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
      const { serverName, scan } = await this.downloadItem(item, index);
      const naming = item.takesServerName && serverName !== undefined ? { label: serverName } : {};
      const whole = await this.withExtra({ ...item, scan }, `${unpacked}-extra`);
      if (item.archive === undefined) await this.convertItem(whole, { ...getUploadSourceAndHashes(item), ...naming });
      else for (const one of await this.extractItems(item, unpacked)) await this.convertItem(one);
    } catch (error) {
      this.signal.throwIfAborted();
      if (isOutOfSpaceError(error)) throw error;
      await this.recordResult(item, failedOutputResult(item.output, describeJobOutputError(error)));
    } finally {
      for (const file of fetched) if (file !== undefined) await rm(file, { force: true });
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

  /** Downloads the item's files and checks its hashes. Returns its scan, and the name that the server suggests. */
  private async downloadItem(item: UploadJobFileSpec, index: number) {
    const of = this.work.items.length > 1 ? `${index + 1} of ${this.work.items.length}, ` : '';
    let serverName: string | undefined;
    let { scan } = item;
    if (item.remote) {
      scan = await this.download(item.remote, item.source, `${of}${item.name}`, {
        keepsGzip: item.output.extension.endsWith('.gz'),
        onName: (name) => {
          serverName = name;
        },
      });
    }
    for (const { remote, file, path } of item.extra ?? [])
      if (remote) await this.download(remote, file, `${of}${path}`);
    await checkHashes(item.source, item.hashes);
    return { serverName, scan };
  }

  private async download(
    remote: RemoteFileRequest,
    target: string,
    shown: string,
    more: Pick<UrlDownloadOptions, 'keepsGzip' | 'onName'> = {},
  ): Promise<ContentScan | undefined> {
    if (remote.url.startsWith(INLINE_BASE64_URL_SCHEME)) {
      await writeFile(target, Buffer.from(remote.url.slice(INLINE_BASE64_URL_SCHEME.length), 'base64'));
      return undefined;
    }
    const { privateHosts = [], fileSources = [], fileSourceFolder: stateFolder } = this.spec.limits;
    const { bytesMax, minFreeBytes = 0 } = this.limits;
    const outage = isFileSourceUri(remote.url) ? this.getOutage(getUriRoot(remote.url)) : undefined;
    const onPosition = outage?.followFile();
    const onProgress = (arrived: number, size: number | undefined) => {
      onPosition?.(arrived);
      const now = this.deps.clock.monotonic();
      if (now - this.reportedAt < PROGRESS_INTERVAL_MS) return;
      this.reportedAt = now;
      const part =
        size === undefined ? formatGalaxySize(arrived) : `${formatGalaxySize(arrived)} of ${formatGalaxySize(size)}`;
      this.deps.tell(`downloading ${shown.slice(0, 255)} (${part})`);
    };
    const onWait = (host: string, ms: number) => {
      this.reportedAt = Number.NEGATIVE_INFINITY;
      this.deps.tell(
        `waiting ${Math.ceil(ms / 1000)} s to download ${shown.slice(0, 255)}, because ${host} is limiting requests`,
      );
    };
    // Do not start a download that will not fit on the disk.
    const onSize = async (bytes = 0) => {
      const needed = bytes + minFreeBytes;
      if (bytes > 0 && (await getFreeDiskBytes(this.spec.folder)) < needed) throw new InsufficientSpaceError(needed);
    };
    for (let tries = 1; ; tries++) {
      try {
        const options = { bytesMax, signal: this.signal, onProgress, onSize, onWait, waitMaxMs: WAIT_MAX_MS };
        const bytes = outage
          ? readFromFileSource(
              { ...this.deps, stateFolder, privateHosts },
              parseFileSourceUri(fileSources, remote.url),
              { ...options, awaitRetry: (error) => outage.awaitRetry(error) },
            )
          : download(this.deps, remote, { ...options, ...more, privateHosts });
        const scan = await writeAndScan(bytes, target, this.limits);
        outage?.end();
        return scan;
      } catch (error) {
        if (error instanceof UnresumableDownloadError && tries < DOWNLOADS_MAX) continue;
        if (outage === undefined) throw error;
        await outage.awaitRetry(error);
      }
    }
  }

  private getOutage(root: string): SourceOutage {
    const onWait = (cause: unknown) => {
      this.reportedAt = Number.NEGATIVE_INFINITY;
      this.deps.tell(`waiting to try again: ${getErrorMessage(cause).slice(0, 400).replace(/\.$/, '')}`);
    };
    const outage = this.outages.get(root) ?? new SourceOutage({ clock: this.deps.clock, signal: this.signal, onWait });
    this.outages.set(root, outage);
    return outage;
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

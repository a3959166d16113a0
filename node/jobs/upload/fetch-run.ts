/**
 * This folder implements upload jobs, which turn files, pasted text and URLs into datasets.
 *
 * This file runs an upload: it downloads remote files, extracts archives and converts each file (fetch.ts) to a
 * declared or discovered output. An error affects only its own file, but a collection with a failed file fails as a
 * whole unless the user allows that.
 */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { niceSize } from '../../../protocol/runtime/text/amounts.js';
import { misfitOf } from '../../data/collections/new-collection.js';
import { BASE64 } from '../../data/datasets/origin-uri.js';
import { isSourceUri, sourcePlace } from '../../data/file-sources/file-sources.js';
import { readSource } from '../../data/file-sources/sources.js';
import { type ArchivedFile, bagContent, unpackArchive, withoutRoot } from '../../formats/archives/archive.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { BrokenOff, type DownloadDeps, type DownloadOptions, download, type Remote } from '../../remote/download.js';
import type { FetchArchive } from '../job.js';
import { explain, failedOutput, isUndecided } from '../outputs/collect.js';
import { FOUND_MAX } from '../outputs/found.js';
import { freeBytesAt, isNoRoom, RoomLacking, writeInRoom } from '../room.js';
import {
  type RunFetch,
  type RunOutputResult,
  type RunResult,
  type RunSpec,
  type RunWork,
  runPaths,
} from '../run-spec.js';
import { deferredOutput, originOf } from '../submit/deferred.js';
import { fetchItem } from './fetch.js';
import { checkHashes, linkItem } from './fetch-link.js';
import type { FetchOptions } from './unpack-upload.js';

export interface FetchRunDeps extends Pick<DownloadDeps, 'resolve' | 'pauses'> {
  datatypes: Datatypes;
  clock: Clock;
  /** Creates the output's index file, if its datatype has one. */
  indexed: (result: RunOutputResult) => Promise<RunOutputResult>;
  /** Reports the upload's current activity, such as "downloading x". */
  tell: (text: string) => void;
}

type FetchWork = Extract<RunWork, { kind: 'fetch' }>;
type Fetched = Pick<RunResult, 'state' | 'outputs' | 'found' | 'elements' | 'message'>;

/** Maximum number of attempts to download a file from the start, if the server cannot resume. */
const DOWNLOADS_MAX = 3;
/** How long one download waits for a server that limits its request rate. The job keeps its slot meanwhile. */
const WAIT_MAX_MS = 10 * 60_000;
const PROGRESS_INTERVAL_MS = 2000;
const MESSAGES_MAX = 20;

export function runFetch(deps: FetchRunDeps, spec: RunSpec, work: FetchWork, signal: AbortSignal): Promise<Fetched> {
  return new UploadRun(deps, spec, work, signal).run();
}

class UploadRun {
  private readonly outputs: RunOutputResult[] = [];
  private readonly found: { item: RunFetch; result: RunOutputResult & { file: string } }[] = [];
  /** Error messages by collection name. */
  private readonly problems = new Map<string, string[]>();
  private readonly limits: FetchOptions;
  private reportedAt = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly deps: FetchRunDeps,
    private readonly spec: RunSpec,
    private readonly work: FetchWork,
    private readonly signal: AbortSignal,
  ) {
    const { fetchBytesMax: bytesMax, minFreeBytes = 0 } = spec.limits;
    this.limits = { bytesMax, minFreeBytes, signal };
  }

  async run(): Promise<Fetched> {
    await mkdir(runPaths(this.spec.folder).found, { recursive: true, mode: 0o700 });
    for (const [index, item] of this.work.items.entries()) await this.processItem(item, index);
    const elements: NonNullable<RunResult['elements']> = {};
    const dropped = new Set<string>();
    for (const { name, collectionType } of this.work.collections ?? []) {
      const members = this.found.filter(({ item }) => item.place?.collection === name);
      const places = members.map(({ item }) => item.place?.identifiers ?? []);
      const mismatch = this.problems.has(name) ? undefined : misfitOf(collectionType, places);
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

  private async processItem(item: RunFetch, index: number): Promise<void> {
    this.signal.throwIfAborted();
    const fetched = [item.remote && item.source, ...(item.extra ?? []).map(({ remote, file }) => remote && file)];
    const unpacked = `${runPaths(this.spec.folder).temporary}/archive-${index}`;
    try {
      if (item.isDeferred) return await this.recordResult(item, deferredOutput(item, typeByName(this.deps, item)));
      if (item.link) {
        const linked = await linkItem(this.deps, item, this.spec.limits.fileSources ?? []);
        return await this.recordResult(item, { ...linked, ...originOf(item) });
      }
      const serverName = await this.downloadItem(item, index);
      const naming = item.takesServerName && serverName !== undefined ? { label: serverName } : {};
      const whole = await this.withExtra(item, `${unpacked}-extra`);
      if (item.archive === undefined) await this.convertItem(whole, { ...originOf(item), ...naming });
      else for (const one of await this.extractItems(item, unpacked)) await this.convertItem(one);
    } catch (error) {
      this.signal.throwIfAborted();
      if (isNoRoom(error)) throw error;
      await this.recordResult(item, failedOutput(item.output, explain(error)));
    } finally {
      for (const file of fetched) if (file !== undefined) await rm(file, { force: true });
      for (const one of [unpacked, `${unpacked}-extra`]) await rm(one, { recursive: true, force: true });
    }
  }

  private async convertItem(item: RunFetch, origin: Pick<RunOutputResult, 'origin' | 'label'> = {}): Promise<void> {
    this.signal.throwIfAborted();
    const converted = await this.deps.indexed(await fetchItem(this.deps, item, this.limits));
    await this.recordResult(item, converted.state === 'error' ? converted : { ...converted, ...origin });
  }

  private async recordResult(item: RunFetch, result: RunOutputResult): Promise<void> {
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

  /** Downloads the item's files and checks its hashes. Returns the file name that the server suggests. */
  private async downloadItem(item: RunFetch, index: number): Promise<string | undefined> {
    const of = this.work.items.length > 1 ? `${index + 1} of ${this.work.items.length}, ` : '';
    let serverName: string | undefined;
    if (item.remote) {
      await this.download(item.remote, item.source, `${of}${item.name}`, {
        keepsGzip: item.output.extension.endsWith('.gz'),
        onName: (name) => {
          serverName = name;
        },
      });
    }
    for (const { remote, file, path } of item.extra ?? [])
      if (remote) await this.download(remote, file, `${of}${path}`);
    await checkHashes(item.source, item.hashes);
    return serverName;
  }

  private async download(
    remote: Remote,
    target: string,
    shown: string,
    more: Pick<DownloadOptions, 'keepsGzip' | 'onName'> = {},
  ): Promise<void> {
    if (remote.url.startsWith(BASE64)) return writeFile(target, Buffer.from(remote.url.slice(BASE64.length), 'base64'));
    const { privateHosts = [], fileSources = [] } = this.spec.limits;
    const { bytesMax, minFreeBytes = 0 } = this.limits;
    const onProgress = (arrived: number, size: number | undefined) => {
      const now = this.deps.clock.monotonic();
      if (now - this.reportedAt < PROGRESS_INTERVAL_MS) return;
      this.reportedAt = now;
      const part = size === undefined ? niceSize(arrived) : `${niceSize(arrived)} of ${niceSize(size)}`;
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
      if (bytes > 0 && (await freeBytesAt(this.spec.folder)) < needed) throw new RoomLacking(needed);
    };
    for (let tries = 1; ; tries++) {
      try {
        const options = { bytesMax, signal: this.signal, onProgress, onSize, onWait, waitMaxMs: WAIT_MAX_MS };
        const bytes = isSourceUri(remote.url)
          ? readSource(this.deps, sourcePlace(fileSources, remote.url), options)
          : download(this.deps, remote, { ...options, ...more, privateHosts });
        return await writeInRoom(bytes, target, this.limits);
      } catch (error) {
        if (!(error instanceof BrokenOff) || tries >= DOWNLOADS_MAX) throw error;
      }
    }
  }

  /** Returns the item with its archives of extra files replaced by their extracted contents. */
  private async withExtra(item: RunFetch, folder: string): Promise<RunFetch> {
    if (!item.extra?.some(({ archive }) => archive !== undefined)) return item;
    const extra: NonNullable<RunFetch['extra']> = [];
    for (const [index, one] of item.extra.entries()) {
      const files = one.archive && (await this.filesIn(one.file, one.archive, `${folder}/${index}`));
      const prefix = one.path === '' ? '' : `${one.path}/`;
      if (files === undefined) extra.push(one);
      else extra.push(...files.map(({ path, file }) => ({ path: `${prefix}${path}`, file })));
    }
    return { ...item, extra };
  }

  private async filesIn(source: string, archive: FetchArchive, folder: string): Promise<ArchivedFile[]> {
    await mkdir(folder, { recursive: true, mode: 0o700 });
    let left = this.limits.bytesMax;
    const all = await unpackArchive(source, {
      folder,
      filesMax: FOUND_MAX,
      write: (content, file) => {
        const bounded = atMost(content, left, (bytes) => {
          left -= bytes;
        });
        return writeInRoom(bounded, file, this.limits);
      },
    });
    const payload = archive.kind === 'bag' ? await bagContent(all) : all;
    const files = archive.dropsRoot ? withoutRoot(payload) : payload;
    if (files.length === 0) throw new Error('There are no files in the archive.');
    return files;
  }

  /** Extracts an archive and returns one upload item per file. */
  private async extractItems(item: RunFetch, folder: string): Promise<RunFetch[]> {
    const { archive, place, remote: _, extra: __, hashes: ___, ...rest } = item;
    const files = archive ? await this.filesIn(item.source, archive, folder) : [];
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

/** Returns the chosen datatype or, failing that, the longest suffix of the file name that is a known datatype. */
function typeByName({ datatypes }: Pick<FetchRunDeps, 'datatypes'>, { name, output }: RunFetch): string {
  if (!isUndecided(output.extension)) return output.extension;
  const parts = name.toLowerCase().split('.').slice(1);
  const endings = parts.map((_, index) => parts.slice(index).join('.'));
  return endings.find((ending) => datatypes.get(ending) !== undefined) ?? 'data';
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
  { place, name, createdFrom, tags = [], genomeBuild }: RunFetch,
  result: RunOutputResult & { file: string },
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

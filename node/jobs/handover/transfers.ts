/**
 * This node's transfers, as `away` and a drain see them. Before an account leaves, their finished and uploaded files
 * become blobs that the account log names, so that the next home can continue with them (dispatch/transfer-claims.ts).
 */

import { mkdir, rm, stat } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import { CARRIED_FILES_PER_ENTRY_MAX, type CarriedTransferFile } from '../../../protocol/account/kinds/job.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { withoutControlCharacters } from '../../../protocol/runtime/text/text.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { getUriRoot, isFileSourceUri } from '../../data/file-sources/file-sources.js';
import { checkDownloadHost, getBareHostname, isListedHostName } from '../../remote/allowed-hosts.js';
import { resolveDownloadUrl } from '../../remote/zip-member.js';
import type { JobTracker } from '../dispatch/tracker.js';
import type { TrackedJob } from '../queue/tracked.js';
import { listDownloadUrls } from '../rules/transfers.js';
import type { JobRunResourceLimits } from '../run-spec.js';
import { getTransferNode, listUploadSources } from '../submit/transfer-plan.js';
import { linkOrCopy } from '../upload/fetch.js';
import { findKeptFile, getKeptFilesFolder, type KeptFile } from '../upload/kept-files.js';

export interface LeavingTransfersDeps {
  keeper: Pick<JobTracker, 'table' | 'imports' | 'isHome'>;
  log: Pick<AccountLog, 'append' | 'view'>;
  blobs: Pick<BlobStore, 'adopt'>;
  clock: Clock;
  logger: Logger;
}

export interface LeavingTransfersOptions {
  /** This node's PeerId. */
  executor: string;
  jobsFolder: string;
  limits: Pick<JobRunResourceLimits, 'privateHosts'>;
}

export interface TransferCarryLimits {
  timeMs: number;
  /** The limit for files that can be downloaded again. Uploaded and pasted files have none. */
  finishedBytesMax: number;
}

interface FileToCarry extends KeptFile {
  job: string;
  key: string;
  path: string;
}

interface AccountPlace {
  account: string;
  place: string;
}

const CONCURRENT_FILES = 8;
const GROUPS_SHOWN_MAX = 20;

export class LeavingTransfers {
  /** The hosts and file source roots of each transfer. A drain asks several times a second. */
  private readonly places = new WeakMap<TrackedJob, string[]>();

  constructor(
    private readonly deps: LeavingTransfersDeps,
    private readonly options: LeavingTransfersOptions,
  ) {}

  /** `isOnlyCopy` is true if the transfer has uploaded, pasted or linked files that exist nowhere else. */
  list(): { job: string; hasLocalBytes: boolean; isOnlyCopy: boolean }[] {
    return Array.from(this.deps.keeper.table.transfers, ({ job, transfer, areBytesCarried }) => {
      const hasLocalBytes = transfer?.hasLocalBytes === true;
      return { job, hasLocalBytes, isOnlyCopy: hasLocalBytes && !areBytesCarried };
    });
  }

  /** Returns the accounts that have a transfer which could move with them, or that are importing a history. */
  listAccounts(): string[] {
    const { table, imports } = this.deps.keeper;
    const movable = [...table.transfers].filter(({ transfer }) => transfer?.mayMove);
    return [...new Set([...movable, ...imports.list()].map(({ account }) => account))];
  }

  /**
   * Names the owners and sources of transfers, as in "ada@example.org from gxfiles://lab (2)". `bound` selects those
   * that another node may be unable to continue. Returns an empty text if there are none.
   */
  async describe(which: 'all' | 'bound'): Promise<string> {
    const { keeper, log } = this.deps;
    const found: AccountPlace[] = [];
    for (const [account, items] of Map.groupBy([...keeper.table.transfers], (item) => item.account)) {
      const view = await log.view(account);
      for (const item of items) {
        const isFixed = which === 'all' || getTransferNode(view.get('job', item.job)) === undefined;
        for (const place of this.listPlaces(item))
          if (isFixed || this.isRestricted(place)) found.push({ account, place });
      }
    }
    return this.describePlaces(found);
  }

  /** Like `describe('bound')`, for the imports of histories. */
  describeBoundImports(): Promise<string> {
    const found = this.deps.keeper.imports
      .listDownloads()
      .map(({ account, url }) => ({ account, place: toPlace(url) }));
    return this.describePlaces(found.filter(({ place }) => this.isRestricted(place)));
  }

  /** Counts the transfers, and the imports of histories that download their archive. */
  count(): number {
    const { table, imports } = this.deps.keeper;
    return table.transfers.size + imports.listDownloads().length;
  }

  private async describePlaces(found: readonly AccountPlace[]): Promise<string> {
    const counts = new Map<string, number>();
    for (const [account, places] of Map.groupBy(found, (one) => one.account)) {
      const owner = (await this.deps.log.view(account)).get('account', account)?.email || `the account ${account}`;
      for (const { place } of places) {
        const group = `${owner} from ${place}`;
        counts.set(group, (counts.get(group) ?? 0) + 1);
      }
    }
    const shown = [...counts].slice(0, GROUPS_SHOWN_MAX).map(([group, n]) => (n > 1 ? `${group} (${n})` : group));
    if (counts.size > shown.length) shown.push(`and ${counts.size - shown.length} more`);
    return withoutControlCharacters(shown.join('; '));
  }

  /** Records the files of an account's transfers for its next home, as far as the limits allow. Never rejects. */
  async carry(account: string, { timeMs, finishedBytesMax }: TransferCarryLimits, signal: AbortSignal): Promise<void> {
    const { keeper, clock, logger } = this.deps;
    const items = [...keeper.table.transfers].filter((item) => item.account === account && item.transfer?.mayMove);
    if (items.length === 0 || !keeper.isHome(account)) return;
    const onFailure = (err: unknown) => logger.warn({ account, err }, 'failed to carry the files of a download');
    const stored: (CarriedTransferFile & { job: string; key: string })[] = [];
    const storeAll = async (limit: AbortSignal) => {
      const files = this.findFiles(account, items, finishedBytesMax, limit);
      const work = async () => {
        for await (const file of files) await this.store(file, limit).then((one) => stored.push(one), onFailure);
      };
      await raceWithAbortSignal(Promise.all(Array.from({ length: CONCURRENT_FILES }, work)), limit);
    };
    await runWithTimeout(clock, timeMs, signal, storeAll).catch(onFailure);
    await this.record(account, items, [...stored]).catch(onFailure);
  }

  /** Yields the files that the log does not name yet. The uploaded ones come first, because no source has them. */
  private async *findFiles(
    account: string,
    items: readonly TrackedJob[],
    finishedBytesMax: number,
    signal: AbortSignal,
  ): AsyncGenerator<FileToCarry> {
    const view = await this.deps.log.view(account);
    const sources = items.flatMap(({ job, note }) => {
      const record = view.get('job', job);
      if (getTransferNode(record) !== this.options.executor) return [];
      const all = listUploadSources(note.fetch ?? []);
      return all.filter(({ key }) => record?.transferFiles?.[key] === undefined).map((one) => ({ job, ...one }));
    });
    for (const { job, key, source } of sources) {
      signal.throwIfAborted();
      const found = source.kind === 'file' && (await stat(source.path).catch(() => undefined));
      if (found) yield { job, key, path: source.path, size: found.size, hashed: source.scan?.hashed };
    }
    let bytesLeft = finishedBytesMax;
    for (const { job, key, source } of sources) {
      signal.throwIfAborted();
      const path = join(getKeptFilesFolder(this.options.jobsFolder, job), key);
      const kept = source.kind === 'url' ? await findKeptFile(path) : undefined;
      if (kept === undefined || kept.size > bytesLeft) continue;
      bytesLeft -= kept.size;
      yield { job, key, path, ...kept };
    }
  }

  /** Stores a link to the file, because the transfer needs the file itself until another node has claimed it. */
  private async store({ job, key, path, name, hashed }: FileToCarry, signal: AbortSignal) {
    const folder = getKeptFilesFolder(this.options.jobsFolder, job);
    const link = join(folder, `${key}.carried`);
    await mkdir(folder, { recursive: true, mode: 0o700 });
    try {
      await linkOrCopy(path, link);
      const { blob, size } = await this.deps.blobs.adopt(link, signal, undefined, { hashed, otherName: path });
      return { job, key, blob, size, ...(name !== undefined && { name: name.slice(0, 255) }) };
    } finally {
      await rm(link, { force: true });
    }
  }

  private async record(
    account: string,
    items: readonly TrackedJob[],
    stored: readonly (CarriedTransferFile & { job: string; key: string })[],
  ): Promise<void> {
    const drafts = [...Map.groupBy(stored, ({ job }) => job)].flatMap(([id, files]) =>
      Array.from({ length: Math.ceil(files.length / CARRIED_FILES_PER_ENTRY_MAX) }, (_, part) => {
        const some = files.slice(part * CARRIED_FILES_PER_ENTRY_MAX, (part + 1) * CARRIED_FILES_PER_ENTRY_MAX);
        return createDraftEntry('job.transfer_files', { id, files: some.map(({ job: _job, ...file }) => file) });
      }),
    );
    const { view } = await this.deps.log.append(account, () => drafts);
    for (const item of items) {
      const carried = view.get('job', item.job)?.transferFiles ?? {};
      const sources = listUploadSources(item.note.fetch ?? []);
      item.areBytesCarried = sources.every(({ key, source }) => source.kind !== 'file' || carried[key] !== undefined);
    }
  }

  private listPlaces(item: TrackedJob): string[] {
    const places = this.places.get(item) ?? [...new Set(listDownloadUrls(item.note.fetch ?? []).map(toPlace))];
    this.places.set(item, places);
    return places;
  }

  /** Whether reading the place depends on this node's settings. */
  private isRestricted(place: string): boolean {
    if (isFileSourceUri(place) || isListedHostName(this.options.limits.privateHosts ?? [], place)) return true;
    return isIP(place) !== 0 && checkDownloadHost([], place, [place]) !== undefined;
  }
}

/** Returns a URL's host, or the root of its file source. */
function toPlace(text: string): string {
  const url = resolveDownloadUrl(text);
  return isFileSourceUri(text) ? getUriRoot(text) : url ? getBareHostname(url) : 'an invalid URL';
}

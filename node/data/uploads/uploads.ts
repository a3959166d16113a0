/**
 * Files on their way in. Resumable ones speak TUS 1.0 (tus.io) through @tus/server; files inside a form are streamed to
 * the same folder. A file is handed on only when all of it is here, to its owner alone, and once: it is moved into
 * `claimed/` first, so that two requests cannot both take it.
 *
 * When an account goes to another home, its uploads go with it (moving-uploads.ts).
 *
 * Not here: sniffing, conversion, hashing. A job does these (`JobService.submitFetch`), with the file's path.
 */

import { createWriteStream } from 'node:fs';
import { readdir, rename, rm, stat, statfs, utimes } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import { Transform } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { FileStore } from '@tus/file-store';
import { EVENTS, Server } from '@tus/server';
import type { Cancel, Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { makeFolders, syncPath } from '../../../protocol/runtime/folders.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import { uploadErrors } from '../datasets/errors.js';
import { DeclaredUploads } from './declared-uploads.js';
import { type Carrying, MovingUploads } from './moving-uploads.js';
import { handleTusRequest, type TusError, toTusError, uploadNotFound } from './tus-adapter.js';

export interface UploadsDeps {
  clock: Clock;
  /** Decides what has expired; see CautiousClock. It may lag, so times of use come from `clock`. */
  expiryClock?: Pick<Clock, 'now'>;
  random: Random;
  log: Logger;
  /** Free bytes of the disk that holds the folder; a test may fill it. */
  freeBytes?: (folder: string) => Promise<number>;
  /** How uploads change their home; without it they stay. */
  carrying?: Carrying;
}

export interface UploadsOptions {
  /** `<data folder>/uploads`. */
  folder: string;
  sizeMaxBytes: number;
  minFreeBytes: number;
}

/** A complete file of the caller's, hers to hand on. */
export interface UploadedFile {
  path: string;
  name: string;
  size: number;
  /** Puts it back: the request that took it was refused. */
  release(): Promise<void>;
  /** It is a job's from here on. One of the two is called. */
  accepted?(): void;
}

/** Where clients find it; both with and without a trailing slash. */
export const UPLOAD_PATH = '/api/upload/resumable_upload';
/** Ends the name of a form's file that is not whole yet. */
const PART = '.part';
/** An upload that nobody finished or used is removed after this long. */
const KEEP_DAYS = 7;
/** A taken file belongs to a job, which removes it; this is for files whose request died before the job was accepted. */
const KEEP_CLAIMED_DAYS = 90;
const DAY_MS = 24 * 60 * 60 * 1000;
const SWEEP_INTERVAL_MS = 60 * 60 * 1000;
const FORM_FILE_NAME_MAX = 255;
const PER_ACCOUNT_MAX = 500;
/** All uploads of an account together, in largest single ones: a pair of files, and the pair after it. */
const LARGEST_PER_ACCOUNT = 4;
const UPLOADS_MAX = 50_000;
const UPLOAD_ID = /^[0-9a-f]{32}$/;
/** In an upload's metadata: whose it is. */
const ACCOUNT = 'galaxyAccount';

/** A request and its account; and its upload, once that is known to be its account's. */
interface Visit {
  account: string;
  id?: string;
  request: IncomingMessage;
  ended: Promise<void>;
}

export class Uploads implements Part {
  private readonly tus: Server;
  private readonly store: FileStore;
  private readonly incoming: string;
  private readonly claimed: string;
  private readonly declared: DeclaredUploads;
  /** TUS's hooks see only the request. */
  private readonly visits = new WeakMap<IncomingMessage, Visit>();
  private readonly current = new Set<Visit>();
  private readonly moving: MovingUploads;
  /** Taken by a request that is not answered yet. */
  private readonly claims = new Map<string, { account: string; ended: Promise<void> }>();
  private readonly background: Background;
  private cancelSweep: Cancel | undefined;
  private closedFor: string | undefined;
  /** Files inside forms. */
  private readonly receiving = new Set<string>();

  constructor(
    private readonly deps: UploadsDeps,
    private readonly options: UploadsOptions,
  ) {
    this.incoming = join(options.folder, 'incoming');
    this.claimed = join(options.folder, 'claimed');
    this.background = new Background(deps);
    this.declared = new DeclaredUploads(deps, {
      perAccountMax: PER_ACCOUNT_MAX,
      get bytesPerAccountMax() {
        return LARGEST_PER_ACCOUNT * options.sizeMaxBytes;
      },
      uploadsMax: UPLOADS_MAX,
    });
    this.store = new FileStore({ directory: this.incoming, expirationPeriodInMilliseconds: KEEP_DAYS * DAY_MS });
    this.moving = new MovingUploads(
      {
        carrying: deps.carrying,
        store: this.store,
        declared: this.declared,
        hush: (account) => this.hush(account),
        freeBytes: () => this.freeBytes(),
        admitBytes: (size, free) => this.admitBytes(size, free),
        background: this.background,
        clock: deps.clock,
      },
      { keepMs: KEEP_DAYS * DAY_MS, accountField: ACCOUNT },
    );
    this.tus = new Server({
      path: UPLOAD_PATH,
      datastore: this.store,
      maxSize: () => options.sizeMaxBytes,
      // Relative, so that it is right behind every proxy.
      relativeLocation: true,
      allowedOrigins: () => false,
      namingFunction: () => randomHex(this.deps.random, 16),
      getFileIdFromRequest: (_request, last) => (last !== undefined && UPLOAD_ID.test(last) ? last : undefined),
      onUploadCreate: async (request, upload) => {
        const visit = this.visitOf(request);
        await this.begin(upload.id, visit.account, upload.size);
        visit.id = upload.id;
        return { metadata: { ...upload.metadata, [ACCOUNT]: visit.account } };
      },
      onIncomingRequest: async (request, id) => {
        if (request.method === 'POST') return;
        const visit = this.visitOf(request);
        await this.moving.bring(visit.account, id);
        const upload = await this.store.getUpload(id);
        // Another account's upload is not even there.
        if (upload.metadata?.[ACCOUNT] !== visit.account) throw uploadNotFound();
        visit.id = id;
        if (request.method === 'PATCH') await this.goOn(id, request.headers.get('upload-length'));
      },
      onResponseError: (_request, error) => this.explain(error),
    });
    this.tus.on(EVENTS.POST_RECEIVE, (_request, { id, offset }) => this.declared.arrived(id, offset));
    // Before its sender knows that it is gone, and begins the next one.
    this.tus.on(EVENTS.POST_TERMINATE, (_request, _response, id) => this.declared.forget(id));
  }

  get sizeMaxBytes(): number {
    return this.options.sizeMaxBytes;
  }

  async start(): Promise<void> {
    await makeFolders(this.incoming);
    await makeFolders(this.claimed);
    await this.dropHalves();
    await this.restore();
    this.cancelSweep = this.deps.clock.every(SWEEP_INTERVAL_MS, () => this.sweepInBackground());
    this.sweepInBackground();
  }

  async stop(): Promise<void> {
    this.cancelSweep?.();
    await this.background.stop();
  }

  /** What has begun goes on, and nothing new is taken. */
  close(reason: string): void {
    this.closedFor = reason;
  }

  reopen(): void {
    this.closedFor = undefined;
    this.moving.stayAll();
  }

  /** See `MovingUploads`. */
  leave(account: string, signal: AbortSignal): Promise<void> {
    return this.moving.leave(account, signal);
  }

  stay(account: string): void {
    this.moving.stay(account);
  }

  whenSettled(account: string): Promise<void> {
    return this.moving.whenSettled(account);
  }

  /** Ends an erased account's uploads. The record of an upload holds the file's name, and outlives its use by a job. */
  async erase(account: string): Promise<void> {
    await this.hush(account);
    for (const name of await readdir(this.incoming)) {
      if (!name.endsWith('.json')) continue;
      const id = name.slice(0, -'.json'.length);
      if ((await this.store.configstore.get(id))?.metadata?.[ACCOUNT] !== account) continue;
      for (const folder of [this.incoming, this.claimed]) await rm(join(folder, id), { force: true });
      await rm(join(this.incoming, name), { force: true });
      this.declared.forget(id);
    }
  }

  /** Ends the account's requests that send bytes, and waits until those that use an upload are answered. */
  private async hush(account: string): Promise<void> {
    const visits = [...this.current].filter((visit) => visit.account === account);
    for (const { request } of visits) request.destroy();
    const claims = [...this.claims.values()].filter((claim) => claim.account === account);
    await Promise.all([...visits, ...claims].map(({ ended }) => ended));
  }

  /** Uploads that no job has taken, finished or not: their bytes are on this disk alone. */
  get unused(): number {
    return this.declared.size + this.receiving.size;
  }

  hasUnused(account: string): boolean {
    return this.declared.idsOf(account).length > 0;
  }

  /** The requests that are sending bytes now, and how many of them still are. */
  underWay(): { readonly left: number } {
    const { current, receiving } = this;
    const [visits, forms] = [[...current], [...receiving]];
    return {
      get left() {
        return visits.filter((one) => current.has(one)).length + forms.filter((one) => receiving.has(one)).length;
      },
    };
  }

  /** Answers one TUS request of `account` on the raw connection. */
  async handle(account: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { ended, end } = ending();
    const visit: Visit = { account, request, ended };
    this.visits.set(request, visit);
    this.current.add(visit);
    try {
      await handleTusRequest(this.tus, request, response);
    } finally {
      if (visit.id !== undefined) await this.settle(visit.id);
      this.current.delete(visit);
      end();
    }
  }

  /**
   * Takes a finished upload for use.
   * Errors: `uploads/not-found`, `uploads/incomplete`, `uploads/moving`, `uploads/arriving`.
   */
  async claim(account: string, id: string, name?: string): Promise<UploadedFile> {
    const missing = () => uploadErrors('not-found', { id, days: KEEP_DAYS });
    if (!UPLOAD_ID.test(id)) throw missing();
    await this.whenSettled(account);
    await this.moving.bring(account, id);
    const upload = await this.store.getUpload(id).catch(() => undefined);
    if (upload === undefined || upload.metadata?.[ACCOUNT] !== account) throw missing();
    if (upload.size === undefined || upload.offset !== upload.size) {
      throw uploadErrors('incomplete', { id, have: upload.offset, size: upload.size });
    }
    const from = join(this.incoming, id);
    const path = join(this.claimed, id);
    // The rename decides: of two requests for one upload, one finds nothing to move.
    await rename(from, path).catch((cause: unknown) => {
      throw uploadErrors('not-found', { id, days: KEEP_DAYS }, { cause });
    });
    const { ended, end } = ending();
    this.claims.set(id, { account, ended });
    const settle = () => {
      this.claims.delete(id);
      end();
    };
    const declared = this.declared.forget(id);
    const release = async () => {
      try {
        await rename(path, from);
        if (declared !== undefined) this.declared.restore(id, declared);
      } finally {
        settle();
      }
    };
    try {
      await this.touch(path);
      // Whoever is told that the job was accepted must find the file after a power cut.
      await syncPath(path);
      await syncPath(this.claimed);
    } catch (error) {
      await release();
      throw error;
    }
    const called = name || upload.metadata?.filename || 'Uploaded file';
    return { path, name: called, size: upload.size, release, accepted: settle };
  }

  /**
   * Takes a file out of a form. Nothing remains of one that did not arrive whole.
   * Errors: `uploads/too-large`, `uploads/no-space`, `uploads/space-taken`, `uploads/interrupted`, `uploads/closed`.
   */
  async receive(name: string, source: AsyncIterable<Uint8Array>): Promise<UploadedFile> {
    await this.admit(0);
    const path = join(this.claimed, randomHex(this.deps.random, 16));
    const part = `${path}${PART}`;
    let size = 0;
    const { sizeMaxBytes } = this.options;
    const limit = new Transform({
      transform(chunk: Buffer, _encoding, done) {
        size += chunk.length;
        if (size > sizeMaxBytes) done(uploadErrors('too-large', { max: sizeMaxBytes }));
        else done(null, chunk);
      },
    });
    this.receiving.add(path);
    try {
      await pipeline(source, limit, createWriteStream(part, { flags: 'wx' }));
      await syncPath(part);
      await rename(part, path);
      await syncPath(this.claimed);
    } catch (cause) {
      await rm(part, { force: true });
      throw await this.receiveError(cause);
    } finally {
      this.receiving.delete(path);
    }
    const discard = () => rm(path, { force: true });
    return { path, name: name.slice(0, FORM_FILE_NAME_MAX) || 'Uploaded file', size, release: discard };
  }

  /** Errors: `uploads/closed`, `uploads/no-space`, `uploads/space-taken`. */
  private async admit(size: number): Promise<void> {
    if (this.closedFor !== undefined) throw uploadErrors('closed', { reason: this.closedFor });
    this.admitBytes(size, await this.freeBytes());
  }

  /** Not async: of two that ask at once, the second finds what the first has taken. */
  private admitBytes(size: number, free: number): void {
    const left = free - size - this.options.minFreeBytes;
    if (left < 0) throw uploadErrors('no-space', { free });
    const bytesToCome = this.declared.bytesToCome();
    if (left < bytesToCome) throw uploadErrors('space-taken', { free, toCome: bytesToCome });
  }

  private async begin(id: string, account: string, size: number | undefined): Promise<void> {
    if (this.closedFor !== undefined) throw uploadErrors('closed', { reason: this.closedFor });
    const free = await this.freeBytes();
    // What begins after her uploads were packed would stay behind.
    this.moving.assertStays(account);
    this.admitBytes(size ?? 0, free);
    this.declared.declare(id, account, size);
  }

  /** `length`: what its sender has just come to know. */
  private async goOn(id: string, length: string | null): Promise<void> {
    const size = length !== null && Number(length) <= this.options.sizeMaxBytes ? Number(length) : undefined;
    const free = await this.freeBytes();
    const more = this.declared.moreSpaceFor(id, size);
    // One that holds its space goes on whatever others have declared.
    if (more > 0) this.admitBytes(more, free);
    else if (free < this.options.minFreeBytes) throw uploadErrors('no-space', { free });
    this.declared.goesOn(id, size);
  }

  /** What is there of it after a request: all that came, or nothing when it was removed or could not be begun. */
  private async settle(id: string): Promise<void> {
    const upload = await this.store.getUpload(id).catch(() => undefined);
    if (upload === undefined) this.declared.forget(id);
    else this.declared.arrived(id, upload.offset);
  }

  /** Those that were begun before this start count as well. */
  private async restore(): Promise<void> {
    await this.moving.restore();
    for (const id of await readdir(this.incoming)) {
      if (!UPLOAD_ID.test(id)) continue;
      const upload = await this.store.getUpload(id).catch(() => undefined);
      const info = await stat(join(this.incoming, id)).catch(() => undefined);
      const account = upload?.metadata?.[ACCOUNT];
      if (upload === undefined || info === undefined || !account) continue;
      const { size, offset: arrived } = upload;
      this.declared.restore(id, { account, size, arrived, movedAtMs: info.mtimeMs });
    }
  }

  private freeBytes(): Promise<number> {
    return (this.deps.freeBytes ?? freeBytesOf)(this.options.folder);
  }

  private visitOf(request: { runtime?: { node?: { req: unknown } } }): Visit {
    const visit = this.visits.get(request.runtime?.node?.req as IncomingMessage);
    if (visit === undefined) throw new Error('an upload request without an account');
    return visit;
  }

  private async explain(error: Error | TusError): Promise<TusError | undefined> {
    if (isDomainError(error)) return toTusError(error);
    if ('status_code' in error && error.status_code === 413) {
      return this.explain(uploadErrors('too-large', { max: this.options.sizeMaxBytes }));
    }
    if ('status_code' in error && error.status_code < 500) return undefined;
    const free = await this.freeBytes().catch(() => Number.POSITIVE_INFINITY);
    if (free < Math.max(this.options.minFreeBytes, 1)) return this.explain(uploadErrors('no-space', { free }));
    const cause = 'body' in error ? error.body : error.message;
    this.deps.log.error({ cause }, 'an upload failed');
    return undefined;
  }

  private async receiveError(cause: unknown): Promise<unknown> {
    if (isDomainError(cause)) return cause;
    const code = (cause as NodeJS.ErrnoException).code;
    if (code === 'ENOSPC' || code === 'EDQUOT') {
      return uploadErrors('no-space', { free: await this.freeBytes().catch(() => 0) }, { cause });
    }
    if (code === 'ERR_STREAM_PREMATURE_CLOSE' || code === 'ECONNRESET')
      return uploadErrors('interrupted', {}, { cause });
    return cause;
  }

  /** What a form was sending when an earlier process died: nobody can go on with it. */
  private async dropHalves(): Promise<void> {
    for (const name of await readdir(this.claimed)) {
      if (name.endsWith(PART)) await rm(join(this.claimed, name), { force: true });
    }
  }

  private sweepInBackground(): void {
    this.background.run('remove abandoned uploads', async () => {
      await this.sweep();
    });
  }

  /** Removes what nobody finished or used in time. Returns how many files that was. */
  async sweep(): Promise<number> {
    let removed = 0;
    for (const [folder, days] of [
      [this.incoming, KEEP_DAYS],
      [this.claimed, KEEP_CLAIMED_DAYS],
    ] as const) {
      const oldest = (this.deps.expiryClock ?? this.deps.clock).now() - days * DAY_MS;
      for (const name of await readdir(folder)) {
        const path = join(folder, name);
        const info = await stat(path).catch(() => undefined);
        if (info === undefined || !info.isFile() || info.mtimeMs >= oldest) continue;
        // The record of a resumable upload is as old as its beginning; it goes when its file does.
        const file = name.endsWith('.json') ? path.slice(0, -'.json'.length) : undefined;
        const fresh = file && (await stat(file).catch(() => undefined));
        if (fresh && fresh.mtimeMs >= oldest) continue;
        await rm(path, { force: true });
        if (folder === this.incoming) this.declared.forget(name);
        removed += 1;
      }
    }
    if (removed > 0) this.deps.log.info({ removed }, 'abandoned uploads removed');
    return removed;
  }

  private async touch(path: string): Promise<void> {
    const seconds = this.deps.clock.now() / 1000;
    await utimes(path, seconds, seconds);
  }

  /** @deprecated Kept for programs written against 0.1.0. Use `underWay()`. */
  get inProgress(): number {
    return this.underWay().left;
  }
}

function ending(): { ended: Promise<void>; end: () => void } {
  let end = () => {};
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  return { ended, end };
}

async function freeBytesOf(folder: string): Promise<number> {
  const { bavail, bsize } = await statfs(folder);
  return bavail * bsize;
}

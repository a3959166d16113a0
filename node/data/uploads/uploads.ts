/**
 * This folder receives uploaded files. This file is the upload service. Resumable uploads use TUS 1.0 (tus.io) through
 * `@tus/server`; multipart form files are streamed to the same folder. A file can be claimed only when complete, only
 * by its owner, and only once: it is first moved into `claimed/`, so two requests cannot both get it. Uploads move with
 * their account to a new home node (`AccountMoveUploadHandover`). Sniffing and conversion are done later, by a job
 * (`JobService.submitFetch`).
 */

import { readdir, rename, rm, stat, utimes, writeFile } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { FileStore } from '@tus/file-store';
import { ERRORS, EVENTS, Server } from '@tus/server';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { createFoldersDurably, fsyncPath } from '../../../protocol/runtime/folders.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import type { ContentScan } from '../../formats/datatypes/content-scan.js';
import { uploadErrors } from '../datasets/errors.js';
import { exposeRawBody, handleTusRequest, replaceBodyWriter, uploadNotFound } from './tus-adapter.js';
import { UploadActivityTracker } from './upload-activity.js';
import { UploadAdmission } from './upload-admission.js';
import { PARTIAL_SUFFIX, removeExpiredUploads, removePartialUploads } from './upload-cleanup.js';
import { AccountMoveUploadHandover, type AccountMoveUploadServices } from './upload-handover.js';
import { UploadSpaceReservations } from './upload-reservations.js';
import { UploadFileWriter } from './upload-writer.js';

export interface UploadsDeps {
  clock: Clock;
  /**
   * Clock for deciding which uploads have expired; see `JumpResistantClock`. It may lag, so timestamps come from
   * `clock`.
   */
  expiryClock: Pick<Clock, 'now'> | undefined;
  random: Random;
  log: Logger;
  /** Returns the free bytes on the folder's disk. Tests override this to simulate a full disk. */
  freeBytes?: (folder: string) => Promise<number>;
  /** Dependencies for moving uploads to a new home node. If undefined, uploads do not move. */
  carrying: AccountMoveUploadServices | undefined;
}

export interface UploadsOptions {
  /** Folder for uploaded files: `<data folder>/uploads`. */
  folder: string;
  sizeMaxBytes: number;
  minFreeBytes: number;
}

/** A completely uploaded file that a request has claimed and can pass to a job. */
export interface UploadedFile {
  path: string;
  name: string;
  size: number;
  scan?: ContentScan | undefined;
  /** Releases the file because the request that claimed it was rejected. */
  release(): Promise<void>;
  /** Reports that a job now owns the file. Call either this or `release`. */
  accepted?(): void;
}

/** URL path of the TUS endpoint, served with and without a trailing slash. */
export const TUS_UPLOAD_URL_PATH = '/api/upload/resumable_upload';
/** Days after which an unfinished or unused upload is removed. */
export const UPLOAD_KEEP_DAYS = 7;
/**
 * Days after which a claimed file is removed. Its job normally removes it, unless the request died before creating the
 * job.
 */
const KEEP_CLAIMED_DAYS = 90;
const DAY_MS = 24 * 60 * 60 * 1000;
const SWEEP_INTERVAL_MS = 60 * 60 * 1000;
const FORM_FILE_NAME_MAX = 255;
const PER_ACCOUNT_MAX = 500;
/** An account's total upload limit, as a multiple of the maximum file size. Enough for two pairs of files. */
const LARGEST_PER_ACCOUNT = 4;
const RETRY_SECONDS = 2;
const UPLOADS_MAX = 50_000;
const UPLOAD_ID = /^[0-9a-f]{32}$/;
/** Upload metadata key that holds the owner's account id. */
const ACCOUNT = 'galaxyAccount';

/** A TUS request in progress. `id` is set once the upload is verified to belong to the account. */
interface RequestContext {
  account: string;
  id?: string;
  request: IncomingMessage;
  response: ServerResponse;
  /** Whether the request began before the account's move, which therefore waits for it. */
  isInTime: boolean;
  /** Aborts when the move waits no longer for the rest of the body. */
  signal: AbortSignal;
}

export class Uploads implements LifecycleService {
  private readonly tus: Server;
  private readonly store: FileStore;
  private readonly writer: UploadFileWriter;
  private readonly incoming: string;
  private readonly claimed: string;
  private readonly reservations: UploadSpaceReservations;
  /** Context of each request, for the TUS hooks, which receive only the request. */
  private readonly contexts = new WeakMap<IncomingMessage, RequestContext>();
  private readonly activity: UploadActivityTracker;
  private readonly handover: AccountMoveUploadHandover;
  private readonly background: BackgroundTasks;
  private readonly admission: UploadAdmission;
  /** Paths of the multipart form files being received. */
  private readonly receiving = new Set<string>();

  constructor(
    private readonly deps: UploadsDeps,
    private readonly options: UploadsOptions,
  ) {
    this.incoming = join(options.folder, 'incoming');
    this.claimed = join(options.folder, 'claimed');
    this.background = new BackgroundTasks(deps);
    this.activity = new UploadActivityTracker(deps);
    this.reservations = new UploadSpaceReservations(deps, {
      perAccountMax: PER_ACCOUNT_MAX,
      get bytesPerAccountMax() {
        return LARGEST_PER_ACCOUNT * options.sizeMaxBytes;
      },
      uploadsMax: UPLOADS_MAX,
    });
    this.admission = new UploadAdmission(deps, options, this.reservations);
    this.writer = new UploadFileWriter(deps, options);
    this.store = new FileStore({ directory: this.incoming, expirationPeriodInMilliseconds: UPLOAD_KEEP_DAYS * DAY_MS });
    this.handover = new AccountMoveUploadHandover(
      {
        carrying: deps.carrying,
        store: this.store,
        declared: this.reservations,
        hush: (account) => this.activity.finish(account).then(() => this.writer.whenFlushed()),
        freeBytes: () => this.admission.freeBytes(),
        admitBytes: (size, free) => this.admission.admitBytes(size, free),
        background: this.background,
        clock: deps.clock,
      },
      { keepMs: UPLOAD_KEEP_DAYS * DAY_MS, accountField: ACCOUNT },
    );
    this.tus = new Server({
      path: TUS_UPLOAD_URL_PATH,
      datastore: this.store,
      maxSize: () => options.sizeMaxBytes,
      // A relative `Location` header is correct behind any proxy.
      relativeLocation: true,
      allowedOrigins: () => false,
      // For a page with a pass, whose origin the API server allows.
      exposedHeaders: ['*'],
      namingFunction: () => randomHex(this.deps.random, 16),
      getFileIdFromRequest: (_request, last) => (last !== undefined && UPLOAD_ID.test(last) ? last : undefined),
      onUploadCreate: async (request, upload) => {
        const context = this.getContext(request);
        await this.begin(upload.id, context.account, upload.size);
        context.id = upload.id;
        return { metadata: { ...upload.metadata, [ACCOUNT]: context.account } };
      },
      onIncomingRequest: async (request, id) => {
        const context = this.getContext(request);
        exposeRawBody(request, context.request);
        if (!context.isInTime) throw uploadErrors('moving');
        if (request.method === 'POST') return;
        await this.handover.bring(context.account, id);
        const upload = await this.store.getUpload(id).catch((error: unknown) => {
          throw error === ERRORS.FILE_NOT_FOUND ? uploadNotFound() : error;
        });
        // Report another account's upload as not found.
        if (upload.metadata?.[ACCOUNT] !== context.account) throw uploadNotFound();
        context.id = id;
        if (request.method === 'PATCH') await this.admission.resume(id, request.headers.get('upload-length'));
      },
      onResponseError: (request, error) => {
        // A response to HEAD has no text, so only this header tells a client that its bytes are still on their way.
        if (isDomainError(error, 'uploads/moving') || isDomainError(error, 'uploads/arriving'))
          this.getContext(request).response.setHeader('retry-after', RETRY_SECONDS);
        return this.admission.explain(error);
      },
    });
    replaceBodyWriter(this.tus, (body, { id, offset }, bytesMax, signal) =>
      this.writer.append(join(this.incoming, id), body, {
        offset,
        bytesMax,
        signal: AbortSignal.any([signal, this.contexts.get(body)?.signal ?? signal]),
        onWritten: (size) => this.reservations.arrived(id, size),
      }),
    );
    // Release the reservation before the client receives the response and starts its next upload.
    this.tus.on(EVENTS.POST_TERMINATE, (_request, _response, id) => this.reservations.forget(id));
  }

  get sizeMaxBytes(): number {
    return this.options.sizeMaxBytes;
  }

  async start(): Promise<void> {
    await createFoldersDurably(this.incoming);
    await createFoldersDurably(this.claimed);
    await removePartialUploads(this.claimed);
    await this.restore();
    this.background.repeat('remove abandoned uploads', {
      clock: this.deps.clock,
      pass: () => this.sweep().then(() => SWEEP_INTERVAL_MS),
    });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  /** Stops accepting new uploads. Uploads in progress continue. */
  close(reason: string): void {
    this.admission.closedReason = reason;
  }

  reopen(): void {
    this.admission.closedReason = undefined;
    this.handover.stayAll();
  }

  /** Hands over the unused uploads of an account that is moving to another home node. */
  leave(account: string, signal: AbortSignal): Promise<void> {
    return this.handover.leave(account, signal);
  }

  stay(account: string): void {
    this.handover.stay(account);
  }

  whenSettled(account: string): Promise<void> {
    return this.handover.whenSettled(account);
  }

  /**
   * Deletes an erased account's uploads and their metadata files, which contain file names and outlive the upload's
   * use.
   */
  async erase(account: string): Promise<void> {
    await this.activity.abort(account);
    await this.writer.whenFlushed();
    for (const name of await readdir(this.incoming)) {
      if (!name.endsWith('.json')) continue;
      const id = name.slice(0, -'.json'.length);
      if ((await this.store.configstore.get(id))?.metadata?.[ACCOUNT] !== account) continue;
      for (const folder of [this.incoming, this.claimed]) await rm(join(folder, id), { force: true });
      await rm(join(this.incoming, name), { force: true });
      this.reservations.forget(id);
    }
  }

  /** Number of uploads, finished or not, that no job has claimed. Their content exists only on this node. */
  get unused(): number {
    return this.reservations.size + this.receiving.size;
  }

  /** Returns the accounts that have unused resumable uploads. */
  listUnusedOwners(): string[] {
    return this.reservations.accounts();
  }

  hasUnused(account: string): boolean {
    return this.reservations.idsOf(account).length > 0;
  }

  /** Takes a snapshot of the files that are arriving in forms, which cannot resume. `left` counts the unfinished ones. */
  underWay(): { readonly left: number } {
    const { receiving } = this;
    const forms = [...receiving];
    return {
      get left() {
        return forms.filter((one) => receiving.has(one)).length;
      },
    };
  }

  /** Handles one TUS request of `account` on the raw connection. */
  async handle(account: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { signal, end } = this.activity.beginTransfer(account, request);
    const context: RequestContext = { account, request, response, signal, isInTime: !this.handover.isLeaving(account) };
    this.contexts.set(request, context);
    try {
      await handleTusRequest(this.tus, request, response);
    } finally {
      if (context.id !== undefined) await this.settle(context.id);
      end();
    }
  }

  /**
   * Claims a finished upload for exclusive use by a job.
   * @throws `uploads/not-found`, `uploads/incomplete`, `uploads/moving`, `uploads/arriving`
   */
  async claim(account: string, id: string, name?: string): Promise<UploadedFile> {
    // A move waits for the claims that it finds, so a request with several files must not wait for the move in turn.
    while (this.handover.isLeaving(account) && !this.activity.hasClaim(account)) await this.whenSettled(account);
    const end = this.activity.beginClaim(account);
    return this.takeFile(account, id, name, end).catch((error: unknown) => {
      end();
      throw error;
    });
  }

  private async takeFile(account: string, id: string, name: string | undefined, end: () => void) {
    const missing = () => uploadErrors('not-found', { id, days: UPLOAD_KEEP_DAYS });
    if (!UPLOAD_ID.test(id)) throw missing();
    await this.handover.bring(account, id);
    const upload = await this.store.getUpload(id).catch(() => undefined);
    if (upload === undefined || upload.metadata?.[ACCOUNT] !== account) throw missing();
    if (upload.size === undefined || upload.offset !== upload.size) {
      throw uploadErrors('incomplete', { id, have: upload.offset, size: upload.size });
    }
    const from = join(this.incoming, id);
    const path = join(this.claimed, id);
    await this.writer.whenFlushed(from);
    const scanner = await this.writer.takeScanner(from);
    // The rename is atomic, so only one of two concurrent claims succeeds.
    await rename(from, path).catch((cause: unknown) => {
      throw uploadErrors('not-found', { id, days: UPLOAD_KEEP_DAYS }, { cause });
    });
    const declared = this.reservations.forget(id);
    const release = async () => {
      try {
        await rename(path, from);
        if (declared !== undefined) this.reservations.restore(id, declared);
      } finally {
        end();
      }
    };
    try {
      await this.touch(path);
      // Once the job is reported as accepted, its file must survive a power failure.
      await fsyncPath(path);
      await fsyncPath(this.claimed);
      const fileName = name || upload.metadata?.filename || 'Uploaded file';
      return { path, name: fileName, size: upload.size, scan: await scanner?.end(path), release, accepted: end };
    } catch (error) {
      await release();
      throw error;
    }
  }

  /**
   * Saves a file from a multipart form. An incomplete file is deleted.
   * @throws `uploads/too-large`, `uploads/no-space`, `uploads/space-taken`, `uploads/interrupted`, `uploads/closed`
   */
  async receive(name: string, source: AsyncIterable<Uint8Array>): Promise<UploadedFile> {
    await this.admission.admit(0);
    const path = join(this.claimed, randomHex(this.deps.random, 16));
    const part = `${path}${PARTIAL_SUFFIX}`;
    const stream = source instanceof Readable ? source : Readable.from(source, { objectMode: false });
    this.receiving.add(path);
    try {
      await writeFile(part, '', { flag: 'wx' });
      const size = await this.writer.append(part, stream, { offset: 0, bytesMax: this.options.sizeMaxBytes });
      const scan = await (await this.writer.takeScanner(part))?.end(part);
      await this.writer.whenFlushed(part);
      await fsyncPath(part);
      await rename(part, path);
      await fsyncPath(this.claimed);
      const release = () => rm(path, { force: true });
      return { path, name: name.slice(0, FORM_FILE_NAME_MAX) || 'Uploaded file', size, scan, release };
    } catch (cause) {
      stream.destroy();
      await rm(part, { force: true });
      throw await this.admission.receiveError(cause);
    } finally {
      this.receiving.delete(path);
    }
  }

  private async begin(id: string, account: string, size: number | undefined): Promise<void> {
    this.admission.requireOpen();
    const free = await this.admission.freeBytes();
    this.admission.admitBytes(size ?? 0, free);
    this.reservations.declare(id, account, size);
  }

  /** Updates an upload's reservation after a request, or drops it if the upload was removed or never created. */
  private async settle(id: string): Promise<void> {
    const upload = await this.store.getUpload(id).catch(() => undefined);
    if (upload === undefined) this.reservations.forget(id);
    else this.reservations.arrived(id, upload.offset);
  }

  /** Registers the uploads left by an earlier process, so that they count towards the limits. */
  private async restore(): Promise<void> {
    await this.handover.restore();
    for (const id of await readdir(this.incoming)) {
      if (!UPLOAD_ID.test(id)) continue;
      const upload = await this.store.getUpload(id).catch(() => undefined);
      const info = await stat(join(this.incoming, id)).catch(() => undefined);
      const account = upload?.metadata?.[ACCOUNT];
      if (upload === undefined || info === undefined || !account) continue;
      const { size, offset: arrived } = upload;
      this.reservations.restore(id, { account, size, arrived, movedAtMs: info.mtimeMs });
    }
  }

  private getContext(request: { runtime?: { node?: { req: unknown } } }): RequestContext {
    const context = this.contexts.get(request.runtime?.node?.req as IncomingMessage);
    if (context === undefined) throw new Error('the upload request has no associated account');
    return context;
  }

  /** Removes expired uploads, and returns the number of files removed. */
  async sweep(): Promise<number> {
    const now = (this.deps.expiryClock ?? this.deps.clock).now();
    const forget = (name: string) => this.reservations.forget(name);
    const removed =
      (await removeExpiredUploads(this.incoming, now - UPLOAD_KEEP_DAYS * DAY_MS, forget)) +
      (await removeExpiredUploads(this.claimed, now - KEEP_CLAIMED_DAYS * DAY_MS));
    if (removed > 0) this.deps.log.info({ removed }, 'removed abandoned uploads');
    return removed;
  }

  private async touch(path: string): Promise<void> {
    const seconds = this.deps.clock.now() / 1000;
    await utimes(path, seconds, seconds);
  }
}

/**
 * Coordinates the uploads of accounts that change their home node: hands them over when an account leaves, and fetches
 * them on request after it arrives. `MovedAccountUploadTransfer` transfers each upload.
 */
import type { FileStore } from '@tus/file-store';
import { Upload } from '@tus/server';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { uploadErrors } from '../datasets/errors.js';
import type { UploadSpaceReservations } from './upload-reservations.js';
import { MovedAccountUploadTransfer, type MovedAccountUploadTransferDeps } from './upload-transfer.js';

export type AccountMoveUploadServices = Omit<MovedAccountUploadTransferDeps, 'clock'> & {
  /**
   * Waits during an account's handover, and rejects if it has moved. If absent, requests during a handover must be
   * retried.
   */
  whenHere?: (account: string) => Promise<void>;
};

export interface AccountMoveUploadHandoverDeps {
  /** Dependencies for transferring uploads. If undefined, uploads do not move with their account. */
  carrying: AccountMoveUploadServices | undefined;
  store: FileStore;
  declared: UploadSpaceReservations;
  /** Waits until no request writes or claims one of the account's uploads. */
  hush: (account: string) => Promise<void>;
  freeBytes: () => Promise<number>;
  /** Throws if there is not enough disk space for `size` more bytes. */
  admitBytes: (size: number, free: number) => void;
  background: BackgroundTasks;
  clock: Clock;
}

/**
 * How long a request waits for a handover, or for an upload to be fetched from another node. Both take a while for large
 * files, and scripts do not retry. Proxies end a silent request after 120 s. A fetch continues after the timeout.
 */
const REQUEST_WAIT_MS = 90_000;
const FETCH_TIMEOUT_MS = 60 * 60 * 1000;
const MOVE_POLL_MS = 100;

export class AccountMoveUploadHandover {
  private readonly carried: MovedAccountUploadTransfer | undefined;
  /** Lookups and fetches of uploads from former home nodes that are in progress, by `account/id`. */
  private readonly fetching = new Map<string, Promise<void>>();
  /** Accounts that are moving, or have moved, to another home node. */
  private readonly leaving = new Set<string>();

  constructor(
    private readonly deps: AccountMoveUploadHandoverDeps,
    /** `accountField` is the upload metadata key that holds the owner's account id. */
    private readonly options: { keepMs: number; accountField: string },
  ) {
    const { carrying, clock } = deps;
    if (carrying) this.carried = new MovedAccountUploadTransfer({ ...carrying, clock }, options);
  }

  /** At startup, registers the uploads whose transfer was interrupted, so that they count towards the limits. */
  async restore(): Promise<void> {
    const { store, declared } = this.deps;
    for (const { id, file } of (await this.carried?.recover(store)) ?? []) {
      const { size, offset: arrived, carriedAt: movedAtMs } = file;
      declared.restore(id, { account: file.metadata[this.options.accountField] ?? '', size, arrived, movedAtMs });
    }
  }

  /**
   * Hands over all unused uploads of an account that is moving to another home node. Further upload data is rejected
   * until `stay` is called, so the new home node has everything that was acknowledged to the client.
   */
  async leave(account: string, signal: AbortSignal): Promise<void> {
    if (this.carried === undefined) return;
    this.leaving.add(account);
    const { store, declared, hush } = this.deps;
    await raceWithAbortSignal(hush(account), signal);
    for (const id of declared.idsOf(account)) {
      const coming = this.fetching.get(`${account}/${id}`);
      if (coming !== undefined) await raceWithAbortSignal(coming, signal).catch(() => {});
      signal.throwIfAborted();
      const upload = (await store.getUpload(id).catch(() => undefined)) ?? (await this.findInterrupted(account, id));
      if (upload !== undefined) await this.carried.give(store, account, upload, signal);
      declared.forget(id);
    }
  }

  /** Returns an upload that an earlier, unfinished handover already converted to a blob. */
  private async findInterrupted(account: string, id: string): Promise<Upload | undefined> {
    const file = await this.carried?.find(this.deps.store, account, id);
    return (
      file &&
      new Upload({
        id,
        offset: file.offset,
        metadata: file.metadata,
        ...(file.size === undefined ? {} : { size: file.size }),
      })
    );
  }

  /**
   * Accepts an account's uploads again, after a cancelled move or a return. Handed-over uploads are restored on
   * request.
   */
  stay(account: string): void {
    this.leaving.delete(account);
  }

  stayAll(): void {
    this.leaving.clear();
  }

  isLeaving(account: string): boolean {
    return this.leaving.has(account);
  }

  /**
   * Waits for an account's handover to complete or be cancelled. Requests wait instead of failing, so that the gateway
   * can resend them to the new home node.
   * @throws `uploads/moving`, and the errors of `whenHere`
   */
  async whenSettled(account: string): Promise<void> {
    const { clock, carrying } = this.deps;
    const end = clock.monotonic() + REQUEST_WAIT_MS;
    while (this.leaving.has(account)) {
      if (carrying?.whenHere === undefined || clock.monotonic() >= end) throw uploadErrors('moving');
      await carrying.whenHere(account);
      if (this.leaving.has(account)) await sleep(clock, MOVE_POLL_MS);
    }
  }

  /**
   * Fetches an upload that a former home node handed over, if there is one with this id.
   * @throws `uploads/arriving` on timeout, the errors of `admitBytes`, or an error if no holder is reachable
   */
  async bring(account: string, id: string): Promise<void> {
    const name = `${account}/${id}`;
    let coming = this.fetching.get(name);
    if (coming === undefined) {
      coming = this.fetch(account, id).finally(() => this.fetching.delete(name));
      this.fetching.set(name, coming);
    }
    const arriving = coming;
    const late = () => uploadErrors('arriving', { id });
    await runWithTimeout(this.deps.clock, REQUEST_WAIT_MS, undefined, (limit) =>
      raceWithAbortSignal(arriving, limit, late),
    );
  }

  private async fetch(account: string, id: string): Promise<void> {
    const { carried } = this;
    const { store, declared, background, clock, admitBytes, freeBytes } = this.deps;
    const file = await carried?.find(store, account, id);
    if (carried === undefined || file === undefined || file.metadata[this.options.accountField] !== account) return;
    const { size, offset: arrived } = file;
    admitBytes(size ?? arrived, await freeBytes());
    declared.restore(id, { account, size, arrived, movedAtMs: clock.now() });
    await new Promise<void>((resolve, reject) =>
      background.run('fetch an upload from a former home node', async (signal) => {
        const take = (limit: AbortSignal) => carried.take(store, account, id, file, limit);
        await runWithTimeout(clock, FETCH_TIMEOUT_MS, signal, take).then(resolve, reject);
      }),
    );
  }
}

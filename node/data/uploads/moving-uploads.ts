/**
 * Uploads of accounts that change their home: what leaves with an account, and what is brought here when its owner asks for
 * it. How one travels is carried-uploads.ts.
 */
import type { FileStore } from '@tus/file-store';
import { Upload } from '@tus/server';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import type { Background } from '../../../protocol/runtime/lifecycle.js';
import { orAborted, within } from '../../../protocol/runtime/waiting/deadline.js';
import { uploadErrors } from '../datasets/errors.js';
import { CarriedUploads, type CarriedUploadsDeps } from './carried-uploads.js';
import type { DeclaredUploads } from './declared-uploads.js';

export type Carrying = Omit<CarriedUploadsDeps, 'clock'> & {
  /** Waits while the account leaves; rejects when it has gone. Without it, who asks meanwhile is told to come again. */
  whenHere?: (account: string) => Promise<void>;
};

export interface MovingUploadsDeps {
  /** Without it uploads stay. */
  carrying: Carrying | undefined;
  store: FileStore;
  declared: DeclaredUploads;
  /** Ends what sends bytes for the account, and waits for what uses them. */
  hush: (account: string) => Promise<void>;
  freeBytes: () => Promise<number>;
  /** Throws when so many bytes have no place. */
  admitBytes: (size: number, free: number) => void;
  background: Background;
  clock: Clock;
}

/** A request waits so long for an upload that comes from elsewhere; it comes all the same. */
const BRING_WAIT_MS = 15_000;
const BRING_MS = 60 * 60 * 1000;
/** For an account that is just leaving. */
const MOVE_WAIT_MS = 10_000;
const MOVE_LOOK_MS = 100;

export class MovingUploads {
  private readonly carried: CarriedUploads | undefined;
  /** Uploads that are looked for, or on their way here from a former home, by account and id. */
  private readonly coming = new Map<string, Promise<void>>();
  /** Accounts that go to another home, or have gone. */
  private readonly leaving = new Set<string>();

  constructor(
    private readonly deps: MovingUploadsDeps,
    /** `accountField`: of an upload's metadata, whose it is. */
    private readonly options: { keepMs: number; accountField: string },
  ) {
    const { carrying, clock } = deps;
    if (carrying) this.carried = new CarriedUploads({ ...carrying, clock }, options);
  }

  /** Those that came before this start, and are not used yet, take their space. */
  async restore(): Promise<void> {
    const { store, declared } = this.deps;
    for (const { id, file } of (await this.carried?.recover(store)) ?? []) {
      const { size, offset: arrived, carriedAt: movedAtMs } = file;
      declared.restore(id, { account: file.metadata[this.options.accountField] ?? '', size, arrived, movedAtMs });
    }
  }

  /**
   * The account goes to another home, and with it every upload that is not used yet, finished or not. From here on nothing is
   * taken for her, until `stay`: what was acknowledged to her sender is what the next home knows.
   */
  async leave(account: string, signal: AbortSignal): Promise<void> {
    if (this.carried === undefined) return;
    this.leaving.add(account);
    const { store, declared, hush } = this.deps;
    await orAborted(hush(account), signal);
    for (const id of declared.idsOf(account)) {
      const coming = this.coming.get(`${account}/${id}`);
      if (coming !== undefined) await orAborted(coming, signal).catch(() => {});
      signal.throwIfAborted();
      const upload = (await store.getUpload(id).catch(() => undefined)) ?? (await this.halfGiven(account, id));
      if (upload !== undefined) await this.carried.give(store, account, upload, signal);
      declared.forget(id);
    }
  }

  /** The account was about to go once before, and this is a blob since then. */
  private async halfGiven(account: string, id: string): Promise<Upload | undefined> {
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

  /** It did not go, or has come back. What was made ready for another home is taken back when it is asked for. */
  stay(account: string): void {
    this.leaving.delete(account);
  }

  stayAll(): void {
    this.leaving.clear();
  }

  /** Errors: `uploads/moving`. */
  assertStays(account: string): void {
    if (this.leaving.has(account)) throw uploadErrors('moving');
  }

  /**
   * An account that is just leaving is elsewhere in a moment, or stays: who asks for her uploads is not refused but waits, so
   * that the network's address can send the request to the new home. Errors: `uploads/moving`, those of `whenHere`.
   */
  async whenSettled(account: string): Promise<void> {
    const { clock, carrying } = this.deps;
    const end = clock.monotonic() + MOVE_WAIT_MS;
    while (this.leaving.has(account)) {
      if (carrying?.whenHere === undefined || clock.monotonic() >= end) throw uploadErrors('moving');
      await carrying.whenHere(account);
      if (this.leaving.has(account)) await sleep(clock, MOVE_LOOK_MS);
    }
  }

  /**
   * What came along from a former home is put here when it is asked for.
   * Errors: `uploads/moving`, `uploads/arriving` when it takes long, those of `admitBytes`, and that no holder can be reached.
   */
  async bring(account: string, id: string): Promise<void> {
    this.assertStays(account);
    const name = `${account}/${id}`;
    let coming = this.coming.get(name);
    if (coming === undefined) {
      coming = this.fetch(account, id).finally(() => this.coming.delete(name));
      this.coming.set(name, coming);
    }
    const arriving = coming;
    const late = () => uploadErrors('arriving', { id });
    await within(this.deps.clock, BRING_WAIT_MS, undefined, (limit) => orAborted(arriving, limit, late));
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
      background.run('bring an upload from a former home', async (signal) => {
        const take = (limit: AbortSignal) => carried.take(store, account, id, file, limit);
        await within(clock, BRING_MS, signal, take).then(resolve, reject);
      }),
    );
  }
}

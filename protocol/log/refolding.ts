/**
 * Accounts that another version folded lack the rows that this one keeps beside their records. Who reads such rows over all
 * accounts waits here until each was read once, which folds it anew.
 */
import type { Store } from '../runtime/store/store.js';
import { logErrors } from './errors.js';
import { REDUCER_VERSION } from './fold.js';
import { LOG_NAMESPACE } from './namespaces.js';
import { accountRow, type RowReader } from './rows.js';

export class Refolding {
  private done: Promise<void> | undefined;
  private isSaved = false;

  constructor(
    private readonly deps: {
      store: Pick<Store, 'iterate'>;
      rows: RowReader;
      /** Reads an account, and folds it anew when another version did. */
      load: (account: string) => Promise<unknown>;
      /** An erased account is never folded again, so nobody waits for it. */
      isErased?: ((account: string) => boolean) | undefined;
    },
  ) {}

  whenDone(): Promise<void> {
    this.done ??= this.loadOld().catch((error: unknown) => {
      this.done = undefined;
      throw error;
    });
    return this.done;
  }

  /** Somebody has gone over all accounts and found none of another version. This version never makes one. */
  noneIsOld(): void {
    this.done ??= Promise.resolve();
    this.isSaved = true;
  }

  /** The rows are on the disk: one that is full lacks what it could not take. Error: `log/not-folded`. */
  async whenSaved(): Promise<void> {
    if (this.isSaved) return;
    await this.loadOld();
    if (this.isSaved) return;
    const [account] = await this.old();
    if (account !== undefined) throw logErrors('not-folded', { account });
    this.isSaved = true;
  }

  private async loadOld(): Promise<void> {
    const old = await this.old();
    if (old.length === 0) this.noneIsOld();
    for (const account of old) await this.deps.load(account);
  }

  private async old(): Promise<string[]> {
    const { store, rows } = this.deps;
    const old: string[] = [];
    for await (const [account, bytes] of store.iterate(LOG_NAMESPACE.account)) {
      if (this.deps.isErased?.(account)) continue;
      if (rows.json(accountRow, LOG_NAMESPACE.account, account, bytes).reducer !== REDUCER_VERSION) old.push(account);
    }
    return old;
  }
}

/**
 * Accounts stored by another reducer version lack this version's index rows. Queries across all accounts use this
 * module to wait until each such account has been loaded, which rebuilds it.
 */
import type { KeyValueStore } from '../runtime/store/store.js';
import { accountLogErrors } from './errors.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from './namespaces.js';
import { ACCOUNT_LOG_REDUCER_VERSION } from './reduce.js';
import { type AccountLogRowParser, accountLogSummaryRowSchema } from './rows.js';

export interface OutdatedAccountViewRebuilderDeps {
  store: Pick<KeyValueStore, 'iterate'>;
  rows: AccountLogRowParser;
  /** Loads an account, which rebuilds it if it is from another reducer version. */
  load: (account: string) => Promise<unknown>;
  /** Whether an account is erased. Erased accounts are never rebuilt, so they are skipped. */
  isErased: (account: string) => boolean;
}

export class OutdatedAccountViewRebuilder {
  private done: Promise<void> | undefined;
  private isSaved = false;

  constructor(private readonly deps: OutdatedAccountViewRebuilderDeps) {}

  whenDone(): Promise<void> {
    this.done ??= this.loadOld().catch((error: unknown) => {
      this.done = undefined;
      throw error;
    });
    return this.done;
  }

  /** Records that a full scan found no outdated accounts. None can appear while this version runs. */
  noneIsOld(): void {
    this.done ??= Promise.resolve();
    this.isSaved = true;
  }

  /**
   * Waits until all rebuilt index rows are on disk.
   * @throws `log/not-folded` if some could not be saved, for example on a full disk
   */
  async whenSaved(): Promise<void> {
    if (this.isSaved) return;
    await this.loadOld();
    if (this.isSaved) return;
    const [account] = await this.listOutdated();
    if (account !== undefined) throw accountLogErrors('not-folded', { account });
    this.isSaved = true;
  }

  private async loadOld(): Promise<void> {
    const old = await this.listOutdated();
    if (old.length === 0) this.noneIsOld();
    for (const account of old) await this.deps.load(account);
  }

  /** Lists the accounts that another reducer version has stored. */
  async listOutdated(): Promise<string[]> {
    const { store, rows } = this.deps;
    const old: string[] = [];
    for await (const [account, bytes] of store.iterate(ACCOUNT_LOG_DB_NAMESPACES.account)) {
      if (this.deps.isErased(account)) continue;
      if (
        rows.json(accountLogSummaryRowSchema, ACCOUNT_LOG_DB_NAMESPACES.account, account, bytes).reducer !==
        ACCOUNT_LOG_REDUCER_VERSION
      )
        old.push(account);
    }
    return old;
  }
}

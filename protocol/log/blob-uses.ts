/** Reads the records that reference a blob, straight from their rows, so that no account has to be loaded. */

import type { BlobReferencedByLogEntry } from '../account/kind.js';
import { type AccountRecordKind, getAccountRecordKindDefinition } from '../account/kinds.js';
import type { AccountRecordsByKind } from '../account/records.js';
import { isDomainError } from '../runtime/errors.js';
import type { KeyValueStore } from '../runtime/store/store.js';
import { INTERMEDIATE_REFERENCE_KIND } from './blob-needs.js';
import { toPartialPlainRecord } from './merge.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountRecordDbKey, keyRangeUnder } from './namespaces.js';
import { AccountLogRowParser } from './rows.js';

export interface BlobUse {
  account: string;
  kind: string;
  id: string;
}

export interface BlobUses {
  current: BlobUse[];
  /** Whether a record has stopped referencing the blob. An intermediate counts as such, and is not in `current`. */
  hasEnded: boolean;
  /** Whether the blob has more references than `current` lists. */
  hasMore: boolean;
}

export interface PurgedBlobUse {
  account: string;
  dataset: string;
  /** When this node applied the purge, in Unix milliseconds. */
  at: number;
}

/** Some content, such as the empty file, has a reference from almost every account. */
const USES_MAX = 16;

export class BlobUseReader {
  private readonly rows = new AccountLogRowParser({ folder: '' });

  constructor(private readonly store: Pick<KeyValueStore, 'iterate' | 'getSync'>) {}

  /** Unlike `BlobReferenceIndex`, it does not wait for outdated accounts, so it cannot prove that a blob is unused. */
  async of(blob: string): Promise<BlobUses> {
    const uses: BlobUses = { current: [], hasEnded: false, hasMore: false };
    for await (const [key, endedAt] of this.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.blob, keyRangeUnder(blob))) {
      const [, account = '', kind = '', id = ''] = key.split('/');
      if (endedAt.length > 0 || kind === INTERMEDIATE_REFERENCE_KIND) uses.hasEnded = true;
      else if (uses.current.length === USES_MAX) return { ...uses, hasMore: true };
      else uses.current.push({ account, kind, id });
    }
    return uses;
  }

  /**
   * Returns the last purge of a dataset with the blob. A reference also ends for other reasons, such as a job's later
   * outcome, so the dataset's record must confirm it.
   */
  async findPurge(blob: string): Promise<PurgedBlobUse | undefined> {
    let newest: PurgedBlobUse[] = [];
    const keepNewest = () => newest.sort((a, b) => b.at - a.at).slice(0, USES_MAX);
    for await (const [key, endedAt] of this.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.blob, keyRangeUnder(blob))) {
      const [, account = '', kind, dataset = ''] = key.split('/');
      if ((kind !== 'dataset' && kind !== INTERMEDIATE_REFERENCE_KIND) || endedAt.length === 0) continue;
      const at = Number(Buffer.from(endedAt).toString('latin1'));
      if (newest.push({ account, dataset, at }) > 2 * USES_MAX) newest = keepNewest();
    }
    return keepNewest().find(
      ({ account, dataset: id }) =>
        this.readRecord(account, 'dataset', id)?.purged &&
        this.listFiles({ account, kind: 'dataset', id }).some((file) => file.blob === blob),
    );
  }

  /** Returns undefined if the record is absent or corrupt. Loading its account reports the corruption. */
  readRecord<K extends AccountRecordKind>(
    account: string,
    kind: K,
    id: string | undefined,
  ): Partial<AccountRecordsByKind[K]> | undefined {
    if (id === undefined) return undefined;
    const key = getAccountRecordDbKey(account, kind, id);
    const bytes = this.store.getSync(ACCOUNT_LOG_DB_NAMESPACES.record, key);
    try {
      return bytes && (toPartialPlainRecord(this.rows.record(key, bytes)) as Partial<AccountRecordsByKind[K]>);
    } catch (error) {
      if (isDomainError(error, 'log/corrupt')) return undefined;
      throw error;
    }
  }

  /** Lists the files that a record references, or referenced until it was purged. */
  listFiles({ account, kind, id }: BlobUse): BlobReferencedByLogEntry[] {
    const definition = getAccountRecordKindDefinition(kind);
    const record = definition && { ...this.readRecord(account, kind as AccountRecordKind, id), id, purged: false };
    return (record && definition?.needs?.(record, (job) => this.readRecord(account, 'job', job)?.outcome)) ?? [];
  }
}

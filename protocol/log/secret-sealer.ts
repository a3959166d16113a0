/** The hook by which a node seals secrets as it appends entries, and opens them as it reads records. */
import type { DraftLogEntry, JsonObject } from '../account/entry.js';
import type { StampedAccountRecord } from '../account/patch.js';
import type { AccountView } from '../account/records.js';
import { isClearSecret, listSelectedTexts, SEALED_RECORD_FIELDS } from '../account/url-secrets.js';

export type StoredRecordView = Pick<AccountView, 'account' | 'get'> & {
  storedOf(kind: string, id: string): StampedAccountRecord | undefined;
};

export interface AccountSecretSealer {
  /** Returns the drafts with placeholders for their secrets, after the entries that hold those secrets. */
  sealDrafts(view: StoredRecordView, drafts: readonly DraftLogEntry[]): readonly DraftLogEntry[];
  /** Returns the record as it was drafted. `isWhole` is false if a placeholder remains. */
  openRecord(view: StoredRecordView, kind: string, record: JsonObject): { record: JsonObject; isWhole: boolean };
}

/** Returns the texts of a stored record that have a secret in clear, as versions up to 0.3.0 write them. */
export function listClearSecrets({ kind, last, best }: StampedAccountRecord): string[] {
  const fields = SEALED_RECORD_FIELDS[kind];
  if (fields === undefined) return [];
  return Object.entries(fields).flatMap(([field, selection]) =>
    listSelectedTexts(last[field]?.[1] ?? best[field]?.value, selection, isClearSecret),
  );
}

/** Reports deleted items to the job layer, which cancels jobs whose outputs are no longer wanted. */

export interface DeletedRecordRef {
  kind: 'dataset' | 'collection' | 'history' | 'account';
  id: string;
}

export interface RecordDeletionListener {
  deleted(account: string, items: readonly DeletedRecordRef[]): void;
}

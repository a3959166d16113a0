/** Reports deleted items to the job layer, which cancels jobs whose outputs are no longer wanted. */

export interface DeletedHistoryItemRef {
  kind: 'dataset' | 'collection' | 'history' | 'account';
  id: string;
}

export interface HistoryItemDeletionListener {
  deleted(account: string, items: readonly DeletedHistoryItemRef[]): void;
}

/** Reports deleted items to the job layer, which cancels jobs whose outputs are no longer wanted. */

export interface DeletedHistoryItemRef {
  kind: 'dataset' | 'collection' | 'history' | 'account';
  id: string;
  /** Whether a collection's hidden datasets are still wanted, unless they are deleted themselves. */
  keepsElements?: boolean;
}

export interface HistoryItemDeletionListener {
  deleted(account: string, items: readonly DeletedHistoryItemRef[]): void;
}

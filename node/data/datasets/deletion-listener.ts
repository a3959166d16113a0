/** Reports deleted items to the job layer, which cancels jobs whose outputs are no longer wanted. */

export interface DeletedItemRef {
  kind: 'dataset' | 'collection' | 'history' | 'account';
  id: string;
}

export interface ItemDeletionListener {
  deleted(account: string, items: readonly DeletedItemRef[]): void;
}

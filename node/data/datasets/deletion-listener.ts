/** Reports deleted items to the job layer, which cancels jobs whose outputs are no longer wanted. */

export interface DeletedItem {
  kind: 'dataset' | 'collection' | 'history' | 'account';
  id: string;
}

export interface DeletionListener {
  deleted(account: string, items: readonly DeletedItem[]): void;
}

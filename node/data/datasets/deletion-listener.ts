/** Reports deleted items to the job layer, which cancels jobs whose outputs are no longer wanted. */

export interface Gone {
  kind: 'dataset' | 'collection' | 'history' | 'account';
  id: string;
}

export interface DeletionListener {
  deleted(account: string, items: readonly Gone[]): void;
}

/** Remembers which store the repository had at this node's last registration with the coordinator. */
import type { ReplicationLedger } from './ledger.js';

export class RepositoryStore {
  private known: { peer: string; storeId: string } | undefined;

  constructor(private readonly deps: { ledger: Pick<ReplicationLedger, 'lapse'> }) {}

  /** Undefined before the first registration, or if the coordinator is too old to name its store. */
  get current(): { peer: string; storeId: string } | undefined {
    return this.known;
  }

  async update(peer: string, storeId: string | undefined): Promise<void> {
    // A repository that was restored from a backup may have lost data that it confirmed.
    if (storeId !== undefined) await this.deps.ledger.lapse(peer, storeId);
    this.known = storeId === undefined ? undefined : { peer, storeId };
  }
}

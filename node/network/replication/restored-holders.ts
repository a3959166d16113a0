/**
 * A holder that was restored from a backup has less than it confirmed. It goes on with another store, the coordinator tells
 * everybody which, and what the old one had confirmed lapses here: new copies are made.
 */
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Ledger } from './ledger.js';

export interface RestoredHoldersDeps {
  holders: {
    statuses(): readonly { peerId: string; storeId?: string | undefined }[];
    onChange(listener: () => void): () => void;
  };
  ledger: Pick<Ledger, 'lapse'>;
  log: Logger;
}

export class RestoredHolders implements Part {
  private readonly background: Background;
  private release: (() => void) | undefined;
  private isLooking = false;
  private isDue = false;

  constructor(private readonly deps: RestoredHoldersDeps) {
    this.background = new Background({ log: deps.log });
  }

  async start(): Promise<void> {
    this.release = this.deps.holders.onChange(() => {
      this.isDue = true;
      if (!this.isLooking) this.background.run('let confirmations lapse', () => this.look());
    });
  }

  async stop(): Promise<void> {
    this.release?.();
    await this.background.stop();
  }

  private async look(): Promise<void> {
    this.isLooking = true;
    try {
      while (this.isDue && !this.background.signal.aborted) {
        this.isDue = false;
        // Costs nothing where the store is the one that is known.
        for (const { peerId, storeId } of this.deps.holders.statuses()) {
          if (storeId !== undefined) await this.deps.ledger.lapse(peerId, storeId);
        }
      }
    } finally {
      this.isLooking = false;
    }
  }
}

/**
 * A holder list that is empty on a standalone node, and delegates to the network's members once the node has joined.
 */

import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { type Holder, type Holders, holderOf } from './holders.js';

export class CurrentHolders implements Holders {
  private holders: Holders | undefined;
  private release: (() => void) | undefined;
  private readonly listeners = new Listeners();

  use(holders: Holders | undefined): void {
    this.release?.();
    this.holders = holders;
    this.release = holders?.onChange(() => this.emit());
    this.emit();
  }

  get domain(): string | undefined {
    return this.holders?.domain;
  }

  list(): Holder[] {
    return this.holders?.list() ?? [];
  }

  get(peer: string): Holder | undefined {
    return this.holders && holderOf(this.holders, peer);
  }

  onChange(listener: () => void): () => void {
    return this.listeners.add(listener);
  }

  private emit(): void {
    this.listeners.tell();
  }
}

/**
 * A holder list that is empty on a standalone node, and delegates to the network's members once the node has joined.
 */

import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { findHolder, type ReplicaHolder, type ReplicaHolderList } from './holders.js';

export class SwitchableHolderList implements ReplicaHolderList {
  private holders: ReplicaHolderList | undefined;
  private release: (() => void) | undefined;
  private readonly listeners = new Listeners();

  use(holders: ReplicaHolderList | undefined): void {
    this.release?.();
    this.holders = holders;
    this.release = holders?.onChange(() => this.emit());
    this.emit();
  }

  get domain(): string | undefined {
    return this.holders?.domain;
  }

  list(): ReplicaHolder[] {
    return this.holders?.list() ?? [];
  }

  get(peer: string): ReplicaHolder | undefined {
    return this.holders && findHolder(this.holders, peer);
  }

  onChange(listener: () => void): () => void {
    return this.listeners.add(listener);
  }

  private emit(): void {
    this.listeners.tell();
  }
}

/**
 * Decides synchronously which incoming data a draining node still accepts.
 * open → closing (no new accounts, uploads or replicas) → frozen (no log entries either). Cancelling the drain reopens
 * the gate.
 */
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';

export type DrainGateIncomingDataKind = 'accounts' | 'replicas' | 'entries';

export class DrainIncomingDataGate {
  private level: 'open' | 'closing' | 'frozen' = 'open';
  private isTemporary = false;
  private readonly listeners = new Listeners();

  /** `temporarily` is for a node that will start again with its data. */
  close({ temporarily = false } = {}): void {
    this.isTemporary = temporarily && (this.isTemporary || this.level === 'open');
    if (this.level === 'open') this.level = 'closing';
  }

  freeze(): void {
    this.level = 'frozen';
    this.listeners.tell();
  }

  open(): void {
    this.level = 'open';
    this.isTemporary = false;
    this.listeners.tell();
  }

  /** Registers a listener that is called when `frozen` may have changed. */
  onChange(listener: () => void): () => void {
    return this.listeners.add(listener);
  }

  get isClosedForGood(): boolean {
    return this.level !== 'open' && !this.isTemporary;
  }

  get frozen(): boolean {
    return this.level === 'frozen';
  }

  /** Returns the reason why this kind of incoming data is rejected, or undefined if it is accepted. */
  refusal(what: DrainGateIncomingDataKind): string | undefined {
    if (this.level === 'open') return undefined;
    if (what === 'entries' && this.level !== 'frozen') return undefined;
    return 'this node is leaving the network and accepts no new data';
  }
}

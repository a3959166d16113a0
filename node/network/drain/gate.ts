/**
 * Decides synchronously which incoming data a draining node still accepts.
 * open → closing (no new accounts, uploads or replicas) → frozen (no log entries either). Cancelling the drain reopens
 * the gate.
 */
export type DrainGateIncomingDataKind = 'accounts' | 'replicas' | 'entries';

export class DrainIncomingDataGate {
  private level: 'open' | 'closing' | 'frozen' = 'open';

  close(): void {
    if (this.level === 'open') this.level = 'closing';
  }

  freeze(): void {
    this.level = 'frozen';
  }

  open(): void {
    this.level = 'open';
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

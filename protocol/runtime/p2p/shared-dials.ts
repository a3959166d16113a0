/** Lets concurrent callers share one dial to a peer. */
export class SharedDials {
  private readonly running = new Map<string, { addresses: readonly string[]; done: Promise<void> }>();

  constructor(private readonly dial: (peer: string, addresses: readonly string[]) => Promise<void>) {}

  /** `signal` does not end a dial, which other callers may need. It only prevents a second one. */
  connect(peer: string, addresses: readonly string[], signal: AbortSignal): Promise<void> {
    const shared = this.running.get(peer) ?? {
      addresses,
      done: this.dial(peer, addresses).finally(() => this.running.delete(peer)),
    };
    this.running.set(peer, shared);
    if (addresses.every((address) => shared.addresses.includes(address))) return shared.done;
    // The failure of other addresses says nothing about this caller's.
    return shared.done.catch((error) =>
      signal.aborted ? Promise.reject(error) : this.connect(peer, addresses, signal),
    );
  }
}

/** In-memory holders, and a fake replication transport to them into which tests can inject failures. */
import type {
  AccountLogBatchPushChannel,
  AccountLogPushBatch,
  BlobPushResult,
  BlobTransferChannel,
  ReplicaHolder,
  ReplicaHolderList,
  SingleAccountLogPushChannel,
  TransferRateLimiter,
} from '../../../../../node/network/replication/holders.js';

export class FakeHolder {
  readonly blobs = new Set<string>();
  /** Stored journal position by writer id. */
  readonly journals = new Map<string, number>();
  storeId: string;
  serving = true;
  connected = true;
  freeBytes = 1e12;
  boot = 1;
  isUnregistered: boolean | undefined;
  lostAt: number | undefined;
  absence: ReplicaHolder['absence'];
  /** Whether every call to this holder fails. */
  failing = false;
  /** If set, calls to this holder block until the promise resolves. */
  hold: Promise<void> | undefined;
  /** Returns the error code with which this holder rejects a blob, or undefined if it accepts the blob. */
  refuses: (blob: string) => string | undefined = () => undefined;

  constructor(
    readonly peer: string,
    readonly domain = peer,
    readonly kind: 'node' | 'repository' = 'node',
  ) {
    this.storeId = `store of ${peer}`;
  }

  get holder(): ReplicaHolder {
    const { peer, domain, kind, freeBytes, serving, connected, boot, isUnregistered, lostAt, absence } = this;
    return {
      peer,
      domain,
      kind,
      capacityBytes: 1e12,
      freeBytes,
      serving,
      connected,
      boot,
      isUnregistered,
      lostAt,
      absence,
    };
  }
}

export class FakeHolders implements ReplicaHolderList {
  readonly domain = 'own';
  private readonly listeners = new Set<() => void>();

  constructor(readonly all: FakeHolder[]) {}

  list(): ReplicaHolder[] {
    return this.all.map(({ holder }) => holder);
  }

  onChange(listener: () => void): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  changed(): void {
    for (const listener of [...this.listeners]) listener();
  }

  of(peer: string): FakeHolder {
    return this.all.find((one) => one.peer === peer) as FakeHolder;
  }
}

export class FakeReplicationTransport
  implements BlobTransferChannel, AccountLogBatchPushChannel, SingleAccountLogPushChannel
{
  readonly sent: { peer: string; blobs: readonly string[] }[] = [];
  readonly asked: { peer: string; blobs: readonly string[] }[] = [];
  readonly pushed: { peer: string; push: AccountLogPushBatch }[] = [];
  readonly positions: string[] = [];
  readonly offered: { peer: string; account: string }[] = [];
  readonly fetched: string[] = [];
  /** Size in bytes that each sent blob is charged against the rate limiter. */
  blobBytes = 1000;
  onFetch: (blob: string) => Promise<void> = async () => {};

  constructor(private readonly holders: FakeHolders) {}

  async send(
    peer: string,
    blobs: readonly string[],
    signal: AbortSignal,
    pace?: TransferRateLimiter,
  ): Promise<BlobPushResult> {
    this.sent.push({ peer, blobs });
    const holder = await this.reach(peer, signal);
    const result: BlobPushResult = { storeId: holder.storeId, confirmed: [], refused: [] };
    for (const blob of blobs) {
      if (pace) for (let part = 0; part < this.blobBytes; part += 1000) await pace(1000, signal);
      const code = holder.refuses(blob);
      if (code === undefined) {
        holder.blobs.add(blob);
        result.confirmed.push(blob);
      } else result.refused.push({ blob, code, reason: code });
    }
    return result;
  }

  async have(peer: string, blobs: readonly string[], signal: AbortSignal) {
    this.asked.push({ peer, blobs });
    const holder = await this.reach(peer, signal);
    return { storeId: holder.storeId, held: blobs.filter((blob) => holder.blobs.has(blob)) };
  }

  async fetch(blob: string): Promise<void> {
    this.fetched.push(blob);
    await this.onFetch(blob);
  }

  async position(peer: string, writer: string, signal: AbortSignal) {
    this.positions.push(peer);
    const holder = await this.reach(peer, signal);
    return { position: holder.journals.get(writer) ?? 0, storeId: holder.storeId };
  }

  async push(peer: string, push: AccountLogPushBatch, signal: AbortSignal) {
    this.pushed.push({ peer, push });
    const holder = await this.reach(peer, signal);
    const stored = holder.journals.get(push.writer) ?? 0;
    if (push.after <= stored) holder.journals.set(push.writer, Math.max(stored, push.through));
    return { position: holder.journals.get(push.writer) ?? 0, storeId: holder.storeId };
  }

  async offerAccount(peer: string, account: string, signal: AbortSignal) {
    this.offered.push({ peer, account });
    const holder = await this.reach(peer, signal);
    return { storeId: holder.storeId, entries: 1 };
  }

  async pull(peer: string, _account: string, signal: AbortSignal): Promise<number> {
    await this.reach(peer, signal);
    return 0;
  }

  private async reach(peer: string, signal: AbortSignal): Promise<FakeHolder> {
    const holder = this.holders.of(peer);
    if (holder.hold) {
      await Promise.race([
        holder.hold,
        new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason), { once: true })),
      ]);
    }
    if (holder.failing || !holder.connected) throw new Error(`${peer} fails`);
    return holder;
  }
}

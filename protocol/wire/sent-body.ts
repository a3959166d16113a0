/**
 * The body of a request on its way to a node, so that it can go to another one when the first has refused it before any
 * effect: what came of it is kept as long as it is small. Large ones stream through, and so do all once the kept ones
 * together take their share of memory; their senders are asked to repeat them.
 */
import type { IncomingMessage } from 'node:http';
import type { Writable } from 'node:stream';

export interface KeptBytes {
  /** The most that is kept of one body. */
  eachMax: number;
  /** The most that is kept of all bodies under way together. */
  allMax: number;
}

export const KEPT_BYTES: KeptBytes = { eachMax: 2 ** 20, allMax: 64 * 2 ** 20 };
const FIRST_BYTES = 4096;

/** What all bodies together may still take. */
export class KeptShare {
  private taken = 0;

  constructor(readonly limits: KeptBytes = KEPT_BYTES) {}

  take(bytes: number): boolean {
    if (this.taken + bytes > this.limits.allMax) return false;
    this.taken += bytes;
    return true;
  }

  give(bytes: number): void {
    this.taken -= bytes;
  }

  get bytes(): number {
    return this.taken;
  }
}

export class SentBody {
  /** Copied into one buffer: a piece of a few bytes would hold the whole buffer that it was read into. */
  private kept: Buffer = Buffer.alloc(0);
  private length = 0;
  /** Everything that was read of the body is in `kept`. */
  private isKept: boolean;
  private isRead = false;

  constructor(
    private readonly request: IncomingMessage,
    private readonly share: KeptShare,
  ) {
    this.isKept = Number(request.headers['content-length'] ?? 0) <= share.limits.eachMax;
  }

  /** `sendTo` can send all of it. */
  get isWhole(): boolean {
    return this.isKept || !this.isRead;
  }

  /** From its beginning. Once more after `stop`, while it is whole. */
  sendTo(node: Writable): void {
    if (!hasBody(this.request)) return void node.end();
    if (this.isKept && !this.isRead) this.request.on('data', this.keep);
    this.isRead = true;
    if (this.length > 0) node.write(this.kept.subarray(0, this.length));
    // Not `pipeline`, which would close the client's connection when the node answers before it has taken the whole body.
    this.request.pipe(node);
  }

  /** The rest is held back until it is sent to another node. */
  stop(node: Writable): void {
    this.request.unpipe(node);
  }

  /** It has been taken, or refused for good: nothing of it is needed any more. */
  release(): void {
    this.request.off('data', this.keep);
    this.isKept = false;
    this.share.give(this.kept.length);
    this.kept = Buffer.alloc(0);
    this.length = 0;
  }

  private readonly keep = (piece: Buffer): void => {
    const length = this.length + piece.length;
    if (this.grow(length)) {
      piece.copy(this.kept, this.length);
      this.length = length;
    } else this.release();
  };

  private grow(length: number): boolean {
    const { eachMax } = this.share.limits;
    if (length > eachMax) return false;
    if (length <= this.kept.length) return true;
    const size = Math.min(eachMax, Math.max(FIRST_BYTES, length, this.kept.length * 2));
    if (!this.share.take(size - this.kept.length)) return false;
    const larger = Buffer.allocUnsafeSlow(size);
    this.kept.copy(larger, 0, 0, this.length);
    this.kept = larger;
    return true;
  }
}

function hasBody({ headers }: IncomingMessage): boolean {
  const length = headers['content-length'];
  return headers['transfer-encoding'] !== undefined || (length !== undefined && length !== '0');
}

/**
 * Buffers small request bodies while they are proxied, so that they can be replayed to another node if the first
 * rejects the request without effect. Large bodies, and all bodies once the shared memory budget is used up, are only
 * streamed, and the client must retry.
 */
import type { IncomingMessage } from 'node:http';
import type { Writable } from 'node:stream';

export interface ReplayableBodyByteLimits {
  /** Maximum number of buffered bytes per request body. */
  eachMax: number;
  /** Maximum number of buffered bytes across all requests in progress. */
  allMax: number;
}

export const DEFAULT_REPLAYABLE_BODY_BYTE_LIMITS: ReplayableBodyByteLimits = { eachMax: 2 ** 20, allMax: 64 * 2 ** 20 };
const FIRST_BYTES = 4096;

/** The memory budget that all buffered request bodies share. */
export class RequestReplayMemoryBudget {
  private taken = 0;

  constructor(readonly limits: ReplayableBodyByteLimits = DEFAULT_REPLAYABLE_BODY_BYTE_LIMITS) {}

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

export class ReplayableRequestBody {
  /** A copy of the body so far. Retaining the original chunks would pin their much larger read buffers. */
  private buffer: Buffer = Buffer.alloc(0);
  private length = 0;
  /** Whether all data read from the body so far is buffered. */
  private isBuffered: boolean;
  private isRead = false;

  constructor(
    private readonly request: IncomingMessage,
    private readonly budget: RequestReplayMemoryBudget,
  ) {
    this.isBuffered = Number(request.headers['content-length'] ?? 0) <= budget.limits.eachMax;
  }

  /** Whether `sendTo` can still send the complete body. */
  get isWhole(): boolean {
    return this.isBuffered || !this.isRead;
  }

  /** Sends the body from its start. It can be called again after `stop` while `isWhole` is true. */
  sendTo(node: Writable): void {
    if (!hasBody(this.request)) return void node.end();
    if (this.isBuffered && !this.isRead) this.request.on('data', this.onData);
    this.isRead = true;
    if (this.length > 0) node.write(this.buffer.subarray(0, this.length));
    // Avoid `pipeline`, which would close the client's connection if the node responds before reading the whole body.
    this.request.pipe(node);
  }

  /** Stops sending to a node, and pauses the rest of the body until the next `sendTo`. */
  stop(node: Writable): void {
    this.request.unpipe(node);
  }

  /** Frees the buffer, once the body will not be replayed. */
  release(): void {
    this.request.off('data', this.onData);
    this.isBuffered = false;
    this.budget.give(this.buffer.length);
    this.buffer = Buffer.alloc(0);
    this.length = 0;
  }

  private readonly onData = (piece: Buffer): void => {
    const length = this.length + piece.length;
    if (this.grow(length)) {
      piece.copy(this.buffer, this.length);
      this.length = length;
    } else this.release();
  };

  private grow(length: number): boolean {
    const { eachMax } = this.budget.limits;
    if (length > eachMax) return false;
    if (length <= this.buffer.length) return true;
    const size = Math.min(eachMax, Math.max(FIRST_BYTES, length, this.buffer.length * 2));
    if (!this.budget.take(size - this.buffer.length)) return false;
    const larger = Buffer.allocUnsafeSlow(size);
    this.buffer.copy(larger, 0, 0, this.length);
    this.buffer = larger;
    return true;
  }
}

function hasBody({ headers }: IncomingMessage): boolean {
  const length = headers['content-length'];
  return headers['transfer-encoding'] !== undefined || (length !== undefined && length !== '0');
}

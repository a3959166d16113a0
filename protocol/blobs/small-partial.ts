/**
 * A small blob that is being received. Its single chunk stays in memory until it is committed, so it is fetched again
 * after a crash. States: open → finished | released.
 */
import type { BlobId, BlobManifest, BufferOrBuffers, PartialBlob } from './blob.js';
import type { BlobCommitter } from './blob-committer.js';
import { blobErrors } from './errors.js';
import { isValidChunk } from './manifest.js';

export class InMemoryPartialBlob implements PartialBlob {
  private state: 'open' | 'finished' | 'released' = 'open';
  private bytes: Uint8Array | undefined;
  private ending: Promise<void> | undefined;

  constructor(
    /** `closed` is called once, when the partial blob is finished or released. */
    private readonly deps: { shelf: Pick<BlobCommitter, 'place'>; closed(): void },
    readonly id: BlobId,
    readonly manifest: BlobManifest,
    private readonly manifestBytes: Uint8Array,
  ) {
    if (manifest.size === 0) this.bytes = new Uint8Array();
  }

  has(chunk: number): boolean {
    return chunk === 0 && this.manifest.size > 0 && (this.bytes !== undefined || this.state === 'finished');
  }

  missing(): number[] {
    return this.manifest.size === 0 || this.has(0) ? [] : [0];
  }

  async write(chunk: number, bytes: BufferOrBuffers): Promise<void> {
    this.assertOpen();
    if (this.has(chunk)) return;
    // Copy the data, because a view would retain the whole network buffer, which may also be reused.
    const own = Buffer.concat(bytes instanceof Uint8Array ? [bytes] : bytes);
    if (!isValidChunk(this.manifest, chunk, own)) throw blobErrors('wrong-bytes', { blob: this.id, chunk });
    this.bytes = own;
  }

  async read(chunk: number): Promise<Uint8Array | undefined> {
    return chunk === 0 ? this.bytes : undefined;
  }

  finish(): Promise<void> {
    this.assertOpen();
    if (this.bytes === undefined) return Promise.reject(blobErrors('incomplete', { blob: this.id, missing: 1 }));
    this.ending ??= this.deps.shelf
      .place({ blob: this.id, size: this.manifest.size, manifest: this.manifestBytes, bytes: this.bytes })
      .then(
        () => this.close('finished'),
        (error: unknown) => {
          // Leave the partial blob open, so that the caller can retry when space is available.
          this.ending = undefined;
          throw error;
        },
      );
    return this.ending;
  }

  async release(): Promise<void> {
    if (this.state === 'open' && this.ending !== undefined) await this.ending.catch(() => {});
    if (this.state === 'open') this.close('released');
  }

  private close(state: 'finished' | 'released'): void {
    this.state = state;
    this.bytes = undefined;
    this.deps.closed();
  }

  private assertOpen(): void {
    if (this.state !== 'open') throw new Error(`the partial blob ${this.id} is ${this.state}`);
  }
}

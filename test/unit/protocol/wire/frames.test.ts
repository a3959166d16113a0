import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { P2pByteStream } from '../../../../protocol/runtime/p2p/host.js';
import { encodeFrame, FrameReader } from '../../../../protocol/wire/bulk.js';

/** Returns a read-only stream that yields the bytes in pieces of the given sizes. */
function streamOf(bytes: Uint8Array, sizes: readonly number[] = [bytes.byteLength]): P2pByteStream {
  async function* source() {
    let at = 0;
    for (let i = 0; at < bytes.byteLength; i++) {
      const size = sizes[i % sizes.length] ?? 1;
      yield bytes.subarray(at, at + size);
      at += size;
    }
  }
  return {
    remotePeer: 'peer',
    protocol: '/galaxy/test/1',
    source,
    write: async () => {},
    closeWrite: async () => {},
    abort: () => {},
    closed: false,
  };
}

async function collect(source: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of source) chunks.push(chunk);
  return Buffer.concat(chunks);
}

const sizes = fc.array(fc.integer({ min: 1, max: 50 }), { minLength: 1, maxLength: 6 });

describe('frames', () => {
  it('round-trip together with trailing raw bytes, however the stream is split', async () => {
    const bodies = fc.array(fc.uint8Array({ maxLength: 300 }), { maxLength: 8 });
    await fc.assert(
      fc.property(bodies, fc.uint8Array({ maxLength: 500 }), sizes, async (frames, tail, cut) => {
        const reader = new FrameReader(streamOf(Buffer.concat([...frames.map(encodeFrame), tail]), cut));
        for (const frame of frames) expect(Buffer.from((await reader.readFrame(1000)) ?? []).equals(frame)).toBe(true);
        const half = Math.floor(tail.byteLength / 2);
        expect(await collect(reader.stream(half))).toEqual(Buffer.from(tail.subarray(0, half)));
        expect(await collect(reader.rest())).toEqual(Buffer.from(tail.subarray(half)));
      }),
    );
  });

  it('are returned synchronously when short and fully buffered, and are otherwise left unread', async () => {
    let given = 0;
    await fc.assert(
      fc.property(fc.array(fc.uint8Array({ maxLength: 200, size: 'max' })), sizes, async (frames, cut) => {
        for (const pieces of [cut, [10_000]]) {
          const reader = new FrameReader(streamOf(Buffer.concat(frames.map(encodeFrame)), pieces));
          for (const frame of frames) {
            const held = reader.heldFrame();
            if (held !== undefined) given += 1;
            expect(Buffer.from(held ?? (await reader.readFrame(1000)) ?? 'none')).toEqual(Buffer.from(frame));
          }
          expect(reader.heldFrame()).toBeUndefined();
        }
      }),
      { seed: 13 },
    );
    expect(given).toBeGreaterThan(100);
  });

  it('may be followed by raw bytes, which are returned without copying', async () => {
    const bytes = fc.uint8Array({ maxLength: 500 });
    await fc.assert(
      fc.property(bytes, bytes, bytes, sizes, async (body, raw, tail, cut) => {
        const all = Buffer.concat([encodeFrame(body), raw, tail]);
        const reader = new FrameReader(streamOf(all, cut));
        await reader.readFrame(1000);
        const parts = await reader.readParts(raw.byteLength);
        expect(Buffer.concat(parts).equals(raw)).toBe(true);
        expect(await collect(reader.rest())).toEqual(Buffer.from(tail));
      }),
    );
    const whole = Buffer.alloc(1000, 7);
    const parts = await new FrameReader(streamOf(whole, [100])).readParts(950);
    expect(parts.map(({ byteLength }) => byteLength)).toEqual([...Array(9).fill(100), 50]);
    expect(parts.every(({ buffer }) => buffer === whole.buffer)).toBe(true);
    await expect(new FrameReader(streamOf(whole, [100])).readParts(1001)).rejects.toMatchObject({
      code: 'wire/truncated',
    });
  });

  it('may be followed by raw bytes in very many pieces, which are concatenated', async () => {
    const whole = Buffer.alloc(1000, 7);
    const parts = await new FrameReader(streamOf(whole, [1])).readParts(900);
    expect(parts).toHaveLength(1);
    expect(Buffer.concat(parts).equals(whole.subarray(0, 900))).toBe(true);
  });

  it('give undefined at a clean end of stream, and wire/truncated when cut off', async () => {
    const whole = encodeFrame(Buffer.alloc(200, 1));
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: whole.byteLength }), sizes, async (length, cut) => {
        const reader = new FrameReader(streamOf(whole.subarray(0, length), cut));
        if (length === 0) expect(await reader.readFrame(1000)).toBeUndefined();
        else if (length === whole.byteLength) expect((await reader.readFrame(1000))?.byteLength).toBe(200);
        else await expect(reader.readFrame(1000)).rejects.toMatchObject({ code: 'wire/truncated' });
      }),
    );
  });

  it('over the limit are rejected from their length prefix alone', async () => {
    const reader = new FrameReader(streamOf(encodeFrame(Buffer.alloc(1001)).subarray(0, 2)));
    await expect(reader.readFrame(1000)).rejects.toMatchObject({ code: 'wire/too-large' });
  });

  it('with an unterminated length prefix are rejected', async () => {
    const zeros = new FrameReader(streamOf(Buffer.alloc(20, 0x80)));
    await expect(zeros.readFrame(1000)).rejects.toMatchObject({ code: 'wire/malformed' });
    const huge = new FrameReader(streamOf(Buffer.alloc(20, 0xff)));
    await expect(huge.readFrame(1000)).rejects.toMatchObject({ code: 'wire/too-large' });
  });

  it('of random bytes are parsed or rejected with a typed error, without hanging', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 100 }), sizes, async (bytes, cut) => {
        const reader = new FrameReader(streamOf(bytes, cut));
        try {
          while ((await reader.readFrame(64)) !== undefined);
        } catch (error) {
          expect((error as { code: string }).code).toMatch(/^wire\/(too-large|truncated|malformed)$/);
        }
      }),
    );
  });

  it('readExactly consumes only the requested bytes', async () => {
    const rest = new FrameReader(streamOf(Buffer.from('headbody'), [3]));
    const head = await rest.readExactly(4);
    expect(Buffer.from(head).toString()).toBe('head');
    expect((await collect(rest.rest())).toString()).toBe('body');
    await expect(new FrameReader(streamOf(Buffer.from('abc'))).readExactly(4)).rejects.toMatchObject({
      code: 'wire/truncated',
    });
  });
});

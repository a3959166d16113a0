/** Minimised regression tests for bugs found by fuzzing. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { BlobChunkBitmap } from '../../../protocol/blobs/bitmap.js';
import { encodeBlobHaveReply, readBlobHaveReply } from '../../../protocol/blobs/frames.js';
import { homeNodeAccountCalls } from '../../../protocol/calls/account.js';
import { validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { encodeFrame, FrameReader } from '../../../protocol/wire/bulk.js';
import { PEER_MESSAGE_OBJECT_FIELDS_MAX } from '../../../protocol/wire/limits.js';
import { decodeJsonMessage, validateWireMessage } from '../../../protocol/wire/rpc.js';
import { createFakePeerStream } from '../../fixtures/fuzz/decoders.js';

describe('a peer cannot', () => {
  it("overflow the decoder's stack with nested brackets", () => {
    const brackets = '['.repeat(20_000) + ']'.repeat(20_000);
    const message = `{"content":{"runs":"tool","target":"cat1","state":{"a":${brackets}}}}`;
    const read = () =>
      validateWireMessage(
        'account',
        homeNodeAccountCalls.landing.response,
        decodeJsonMessage('account', Buffer.from(message)),
      );
    expect(read).toThrow(expect.objectContaining({ code: 'wire/malformed' }));
  });

  it('force the validation of hundreds of thousands of fields', () => {
    const fields = Array.from({ length: PEER_MESSAGE_OBJECT_FIELDS_MAX + 1 }, (_, at) => `"${at}":0`);
    const read = () => decodeJsonMessage('log', Buffer.from(`{"vector":{${fields}}}`));
    expect(read).toThrow(expect.objectContaining({ code: 'wire/malformed' }));
  });

  it('force the validation of a list beyond its first invalid item', () => {
    let reads = 0;
    const wrong = new Proxy(Array(5000).fill(0), {
      get(list, name) {
        if (typeof name === 'string' && /^\d+$/.test(name)) reads += 1;
        return Reflect.get(list, name);
      },
    });
    const { problem } = validateWithSchema(z.object({ runs: z.array(z.object({ key: z.string() })) }), { runs: wrong });
    expect(problem).toMatchObject({ path: 'runs.0', reason: 'must be an object, got a number' });
    expect(reads).toBe(1);
  });

  it('make a frame expensive to read by sending it byte by byte', async () => {
    const body = Buffer.from(Array.from({ length: 20_000 }, (_, at) => at % 251));
    const frame = encodeFrame(body);
    const { shift } = Array.prototype;
    let moved = 0;
    Array.prototype.shift = function () {
      moved += this.length;
      return shift.call(this);
    };
    const reader = new FrameReader({
      ...createFakePeerStream(frame),
      async *source() {
        for (let at = 0; at < frame.length; at++) yield frame.subarray(at, at + 1);
      },
    });
    const read = await reader.readFrame(body.length).finally(() => {
      Array.prototype.shift = shift;
    });
    expect(Buffer.from(read ?? []).equals(body)).toBe(true);
    // A quadratic reader moves 200 million elements for this frame, and takes hours for the largest one.
    expect(moved).toBeLessThan(10 * frame.length);
  });

  it('get an arbitrarily long store id recorded for each blob that it confirms', async () => {
    const reply = encodeFrame(encodeBlobHaveReply('a'.repeat(1_000_000), BlobChunkBitmap.of(1, [0])));
    await expect(readBlobHaveReply(new FrameReader(createFakePeerStream(reply)), 1)).rejects.toMatchObject({
      code: 'blobs/protocol',
    });
  });
});

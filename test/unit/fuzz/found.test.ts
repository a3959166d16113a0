/** What fuzzing has found, reduced. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { Bitmap } from '../../../protocol/blobs/bitmap.js';
import { encodeHaveReply, readHaveReply } from '../../../protocol/blobs/frames.js';
import { accountCalls } from '../../../protocol/calls/account.js';
import { validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import { encodeFrame, FrameReader } from '../../../protocol/wire/bulk.js';
import { MESSAGE_FIELDS_MAX } from '../../../protocol/wire/limits.js';
import { decodeJsonMessage, validateWireMessage } from '../../../protocol/wire/rpc.js';
import { streamOf } from '../../fixtures/fuzz/decoders.js';

describe('a peer cannot', () => {
  it('end the stack of its reader with brackets', () => {
    const brackets = '['.repeat(20_000) + ']'.repeat(20_000);
    const message = `{"content":{"runs":"tool","target":"cat1","state":{"a":${brackets}}}}`;
    const read = () =>
      validateWireMessage('account', accountCalls.landing.response, decodeJsonMessage('account', Buffer.from(message)));
    expect(read).toThrow(expect.objectContaining({ code: 'wire/malformed' }));
  });

  it('have hundreds of thousands of fields looked at, to be told what is wrong with the first', () => {
    const fields = Array.from({ length: MESSAGE_FIELDS_MAX + 1 }, (_, at) => `"${at}":0`);
    const read = () => decodeJsonMessage('log', Buffer.from(`{"vector":{${fields}}}`));
    expect(read).toThrow(expect.objectContaining({ code: 'wire/malformed' }));
  });

  it('have a list looked at beyond the first wrong thing in it', () => {
    let looks = 0;
    const wrong = new Proxy(Array(5000).fill(0), {
      get(list, name) {
        if (typeof name === 'string' && /^\d+$/.test(name)) looks += 1;
        return Reflect.get(list, name);
      },
    });
    const { problem } = validateWithSchema(z.object({ runs: z.array(z.object({ key: z.string() })) }), { runs: wrong });
    expect(problem).toMatchObject({ path: 'runs.0', reason: 'must be an object, got a number' });
    expect(looks).toBe(1);
  });

  it('make a frame dear by sending it byte by byte', async () => {
    const body = Buffer.from(Array.from({ length: 20_000 }, (_, at) => at % 251));
    const frame = encodeFrame(body);
    const { shift } = Array.prototype;
    let moved = 0;
    Array.prototype.shift = function () {
      moved += this.length;
      return shift.call(this);
    };
    const reader = new FrameReader({
      ...streamOf(frame),
      async *source() {
        for (let at = 0; at < frame.length; at++) yield frame.subarray(at, at + 1);
      },
    });
    const read = await reader.readFrame(body.length).finally(() => {
      Array.prototype.shift = shift;
    });
    expect(Buffer.from(read ?? []).equals(body)).toBe(true);
    // Each byte was moved once for every one behind it: 200 million places, and hours for the largest frame.
    expect(moved).toBeLessThan(10 * frame.length);
  });

  it('have a text of any length noted beside each blob that it confirms', async () => {
    const reply = encodeFrame(encodeHaveReply('a'.repeat(1_000_000), Bitmap.of(1, [0])));
    await expect(readHaveReply(new FrameReader(streamOf(reply)), 1)).rejects.toMatchObject({ code: 'blobs/protocol' });
  });
});

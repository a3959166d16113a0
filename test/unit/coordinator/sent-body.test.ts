import type { IncomingMessage } from 'node:http';
import { PassThrough, Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { expect, it } from 'vitest';
import { ReplayableRequestBody, ReplayBufferBudget } from '../../../protocol/wire/replayable-body.js';

const limits = { eachMax: 10_000, allMax: 12_000 };
const turn = () => new Promise<void>((resolve) => setImmediate(resolve));

function incoming(headers: object = { 'transfer-encoding': 'chunked' }) {
  const stream = new PassThrough();
  return Object.assign(stream, { headers }) as unknown as PassThrough & IncomingMessage;
}

class Node extends Writable {
  readonly pieces: Buffer[] = [];
  override _write(piece: Buffer, _encoding: string, done: () => void): void {
    this.pieces.push(piece);
    done();
  }
  get text(): string {
    return Buffer.concat(this.pieces).toString();
  }
}

it('goes whole to the next node, what came before and what comes after the first one was left', async () => {
  const request = incoming();
  const body = new ReplayableRequestBody(request, new ReplayBufferBudget(limits));
  const [first, second] = [new Node(), new Node()];
  body.sendTo(first);
  request.write('one ');
  await turn();
  body.stop(first);
  request.write('two ');
  await turn();
  expect(first.text).toBe('one ');
  body.sendTo(second);
  request.end('three');
  await finished(second);
  expect([second.text, body.isWhole]).toEqual(['one two three', true]);
});

it('is kept up to a bound for each and for all together, and takes no more memory than it is counted for', async () => {
  const share = new ReplayBufferBudget(limits);
  const bodies = [1, 2, 3].map(() => {
    const request = incoming();
    const body = new ReplayableRequestBody(request, share);
    body.sendTo(new Node());
    return { request, body };
  });
  const [large, small, late] = bodies as [(typeof bodies)[0], (typeof bodies)[0], (typeof bodies)[0]];
  for (let byte = 0; byte < 9000; byte++) large.request.write('x');
  await turn();
  expect([large.body.isWhole, share.bytes]).toEqual([true, 10_000]);
  small.request.write('y');
  await turn();
  expect([small.body.isWhole, share.bytes]).toEqual([false, 10_000]);
  large.request.write('x'.repeat(2000));
  await turn();
  expect([large.body.isWhole, share.bytes]).toEqual([false, 0]);
  late.request.write('z');
  await turn();
  expect([late.body.isWhole, share.bytes > 0]).toEqual([true, true]);
  late.body.release();
  late.body.release();
  expect(share.bytes).toBe(0);
});

it('is not kept at all when it says beforehand that it is too large, and can be sent once', () => {
  const body = new ReplayableRequestBody(incoming({ 'content-length': '10001' }), new ReplayBufferBudget(limits));
  expect(body.isWhole).toBe(true);
  body.sendTo(new Node());
  expect(body.isWhole).toBe(false);
});

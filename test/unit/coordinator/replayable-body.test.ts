import type { IncomingMessage } from 'node:http';
import { PassThrough, Writable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { expect, it } from 'vitest';
import { ReplayableRequestBody, RequestReplayMemoryBudget } from '../../../protocol/wire/replayable-body.js';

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

it('a request body is replayed in full to the next node, including data that arrives after the switch', async () => {
  const request = incoming();
  const body = new ReplayableRequestBody(request, new RequestReplayMemoryBudget(limits));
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

it('request bodies are buffered within a per-body and a total limit that count allocated memory', async () => {
  const budget = new RequestReplayMemoryBudget(limits);
  const bodies = [1, 2, 3].map(() => {
    const request = incoming();
    const body = new ReplayableRequestBody(request, budget);
    body.sendTo(new Node());
    return { request, body };
  });
  const [large, small, late] = bodies as [(typeof bodies)[0], (typeof bodies)[0], (typeof bodies)[0]];
  for (let byte = 0; byte < 9000; byte++) large.request.write('x');
  await turn();
  expect([large.body.isWhole, budget.bytes]).toEqual([true, 10_000]);
  small.request.write('y');
  await turn();
  expect([small.body.isWhole, budget.bytes]).toEqual([false, 10_000]);
  large.request.write('x'.repeat(2000));
  await turn();
  expect([large.body.isWhole, budget.bytes]).toEqual([false, 0]);
  late.request.write('z');
  await turn();
  expect([late.body.isWhole, budget.bytes > 0]).toEqual([true, true]);
  late.body.release();
  late.body.release();
  expect(budget.bytes).toBe(0);
});

it('a request body whose declared length is too large is not buffered, and can be sent only once', () => {
  const body = new ReplayableRequestBody(
    incoming({ 'content-length': '10001' }),
    new RequestReplayMemoryBudget(limits),
  );
  expect(body.isWhole).toBe(true);
  body.sendTo(new Node());
  expect(body.isWhole).toBe(false);
});

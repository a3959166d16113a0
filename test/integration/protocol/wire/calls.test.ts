import { afterEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { sleep, systemClock } from '../../../../protocol/runtime/clock.js';
import { defineErrors } from '../../../../protocol/runtime/errors.js';
import { type Logger, silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../../../protocol/runtime/p2p/host.js';
import { encodeFrame, FrameReader } from '../../../../protocol/wire/bulk.js';
import { defineChannel, type MessageChannel, openChannel, serveChannel } from '../../../../protocol/wire/channel.js';
import {
  LIBP2P_PROTOCOL_LIMITS,
  LIBP2P_PROTOCOLS,
  RPC_STREAM_IDLE_TIMEOUT_MS,
} from '../../../../protocol/wire/limits.js';
import { PeerRateLimiter } from '../../../../protocol/wire/quota.js';
import { callPeer, defineCall, defineRpcHandler, serveCalls } from '../../../../protocol/wire/rpc.js';
import { connect, hangTimeoutSignal, TestHostPool } from '../../../fixtures/protocol/runtime/p2p/fixture.js';
import { type Deferred, deferred, SteppedTestClock } from '../../../fixtures/protocol/wire/fixture.js';

const hosts = new TestHostPool();

afterEach(() => hosts.stop());

const testErrors = defineErrors('test-calls', {
  full: { kind: 'too-many', say: 'No room for {name}.', mend: 'Come back tomorrow.' },
});

const greet = defineCall({
  protocol: 'directory',
  name: 'greet',
  request: z.object({ name: z.string().min(1).max(2_000_000) }),
  response: z.object({ text: z.string() }),
});
const unheard = defineCall({ protocol: 'directory', name: 'unheard', request: z.object({}), response: z.object({}) });

async function pair(): Promise<[P2pHost, P2pHost]> {
  const [a, b] = [await hosts.start(), await hosts.start()];
  await connect(a, b);
  return [a, b];
}

const serving = (host: P2pHost, log: Logger = silentLogger) => ({ host, clock: systemClock, log });

describe('RPCs', () => {
  it('return the response, and identify the caller to the server', async () => {
    const [a, b] = await pair();
    await serveCalls(serving(b), 'directory', [
      defineRpcHandler(greet, async ({ name }, { peer }) => ({ text: `hello ${name} at ${peer}` })),
    ]);
    expect(await callPeer(a, b.peerId, greet, { name: 'Ada' })).toEqual({ text: `hello Ada at ${a.peerId}` });
  });

  it('reuse one stream when sequential, and respect the stream limit when concurrent', async () => {
    const [a, b] = await pair();
    await serveCalls(serving(b), 'directory', [defineRpcHandler(greet, async ({ name }) => ({ text: name }))]);
    let opened = 0;
    const counting: Pick<P2pHost, 'openStream'> = {
      openStream: (...args) => {
        opened++;
        return a.openStream(...args);
      },
    };
    for (let i = 0; i < 20; i++) await callPeer(counting, b.peerId, greet, { name: `${i}` });
    expect(opened).toBe(1);
    const many = Array.from({ length: 500 }, (_, i) => callPeer(counting, b.peerId, greet, { name: `${i}` }));
    expect((await Promise.all(many)).map((reply) => reply.text)).toEqual(many.map((_, i) => `${i}`));
    expect(opened).toBeLessThanOrEqual(LIBP2P_PROTOCOL_LIMITS.directory.outboundStreamsMax);
  });

  it('propagate the server’s error with its code and data', async () => {
    const [a, b] = await pair();
    await serveCalls(serving(b), 'directory', [
      defineRpcHandler(greet, async ({ name }) => {
        throw testErrors('full', { name });
      }),
    ]);
    await expect(callPeer(a, b.peerId, greet, { name: 'Ada' })).rejects.toMatchObject({
      code: 'test-calls/full',
      kind: 'too-many',
      message: 'No room for Ada.',
      data: { name: 'Ada' },
    });
  });

  it('do not leak the message of an internal error to the caller', async () => {
    const [a, b] = await pair();
    const logged: object[] = [];
    const log: Logger = { ...silentLogger, error: (data) => logged.push(data) };
    await serveCalls(serving(b, log), 'directory', [
      defineRpcHandler(greet, async () => {
        throw new Error('secret path /var/x');
      }),
    ]);
    const error = await callPeer(a, b.peerId, greet, { name: 'Ada' }).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ code: 'wire/internal' });
    expect(String(error)).not.toContain('secret');
    expect(logged).toHaveLength(1);
  });

  it('that are unknown or invalid are rejected with a specific error, and the stream stays usable', async () => {
    const [a, b] = await pair();
    await serveCalls(serving(b), 'directory', [defineRpcHandler(greet, async ({ name }) => ({ text: name }))]);
    await expect(callPeer(a, b.peerId, unheard, {})).rejects.toMatchObject({ code: 'wire/unknown-method' });
    const wrong = defineCall({ ...greet, request: z.object({ nom: z.string() }) });
    await expect(callPeer(a, b.peerId, wrong, { nom: 'Ada' })).rejects.toMatchObject({ code: 'wire/malformed' });
    await expect(callPeer(a, b.peerId, greet, { name: '' })).rejects.toMatchObject({ code: 'wire/malformed' });
    expect(await callPeer(a, b.peerId, greet, { name: 'Ada' })).toEqual({ text: 'Ada' });
  });

  it('fail when the response does not match the schema', async () => {
    const [a, b] = await pair();
    const loose = defineCall({ ...greet, response: z.object({ other: z.number() }) });
    await serveCalls(serving(b), 'directory', [defineRpcHandler(loose, async () => ({ other: 1 }))]);
    await expect(callPeer(a, b.peerId, greet, { name: 'Ada' })).rejects.toMatchObject({ code: 'wire/malformed' });
  });

  it('enforce the size limit on sent requests, received requests and responses', async () => {
    const [a, b] = await pair();
    await serveCalls(serving(b), 'directory', [
      defineRpcHandler(greet, async ({ name }) => ({
        text: name.repeat(name === 'x' ? LIBP2P_PROTOCOL_LIMITS.directory.messageBytesMax : 1),
      })),
    ]);
    const large = 'y'.repeat(LIBP2P_PROTOCOL_LIMITS.directory.messageBytesMax);
    await expect(callPeer(a, b.peerId, greet, { name: large })).rejects.toMatchObject({ code: 'wire/too-large' });
    await expect(callPeer(a, b.peerId, greet, { name: 'x' })).rejects.toMatchObject({ code: 'wire/too-large' });

    const stream = await a.openStream(b.peerId, LIBP2P_PROTOCOLS.directory, hangTimeoutSignal());
    await stream.write(encodeFrame(Buffer.alloc(LIBP2P_PROTOCOL_LIMITS.directory.messageBytesMax + 1)));
    const reply = await new FrameReader(stream).readFrame(10_000);
    expect(JSON.parse(Buffer.from(reply ?? []).toString())).toMatchObject({ error: { code: 'wire/too-large' } });
  });

  it('may be long only while the server allows that to the caller, also on a stream from before', async () => {
    const [a, b] = await pair();
    const count = defineCall({
      protocol: 'volunteer',
      name: 'count',
      request: z.record(z.string(), z.string()),
      response: z.number(),
    });
    const allowed = new Set<string>();
    const handler = defineRpcHandler(count, async (request) => Object.keys(request).length);
    await serveCalls(serving(b), 'volunteer', [handler], (peer) => allowed.has(peer));
    const stream = await a.openStream(b.peerId, LIBP2P_PROTOCOLS.volunteer, hangTimeoutSignal());
    await stream.write(encodeFrame(Buffer.alloc(LIBP2P_PROTOCOL_LIMITS.volunteer.messageBytesMax + 1)).subarray(0, 10));
    const reply = await new FrameReader(stream).readFrame(10_000);
    expect(JSON.parse(Buffer.from(reply ?? []).toString())).toMatchObject({ error: { code: 'wire/too-large' } });

    expect(await callPeer(a, b.peerId, count, {})).toBe(0);
    allowed.add(a.peerId);
    const long = Object.fromEntries(Array.from({ length: 40_000 }, (_, index) => [`input ${index}`, 'b'.repeat(59)]));
    expect(await callPeer(a, b.peerId, count, long)).toBe(40_000);
  });

  it('that are not valid JSON requests are rejected', async () => {
    const [a, b] = await pair();
    await serveCalls(serving(b), 'directory', []);
    const stream = await a.openStream(b.peerId, LIBP2P_PROTOCOLS.directory, hangTimeoutSignal());
    const reader = new FrameReader(stream);
    for (const bytes of [Buffer.from('{"call":'), Buffer.from([0xff, 0xfe]), Buffer.from('[]'), Buffer.alloc(0)]) {
      await stream.write(encodeFrame(bytes));
      const reply = JSON.parse(Buffer.from((await reader.readFrame(10_000)) ?? []).toString()) as object;
      expect(reply).toMatchObject({ error: { code: 'wire/malformed' } });
    }
  });

  it('over the rate limit are rejected until the allowance refills', async () => {
    const [a, b] = await pair();
    const clock = new SteppedTestClock();
    const join = defineCall({ protocol: 'join', name: 'x', request: z.object({}), response: z.object({}) });
    await serveCalls({ host: b, clock, log: silentLogger }, 'join', [defineRpcHandler(join, async () => ({}))]);
    for (let i = 0; i < LIBP2P_PROTOCOL_LIMITS.join.callsPerMinuteMax; i++) await callPeer(a, b.peerId, join, {});
    await expect(callPeer(a, b.peerId, join, {})).rejects.toMatchObject({ code: 'wire/too-many' });
    clock.mono += 60_000;
    expect(await callPeer(a, b.peerId, join, {})).toEqual({});
  });

  it('without a response time out on both sides', async () => {
    const [a, b] = await pair();
    const [near, far] = [new SteppedTestClock(), new SteppedTestClock()];
    const asked = deferred<AbortSignal>();
    await serveCalls({ host: b, clock: far, log: silentLogger }, 'directory', [
      defineRpcHandler(greet, async (_request, { signal }) => {
        asked.resolve(signal);
        return new Promise<never>(() => {});
      }),
    ]);
    const first = callPeer(a, b.peerId, greet, { name: 'Ada' }, undefined, near);
    const signal = await asked.promise;
    far.pass(LIBP2P_PROTOCOL_LIMITS.directory.deadlineMs);
    await expect(first).rejects.toMatchObject({ code: 'wire/timeout' });
    expect(signal.aborted).toBe(true);

    const second = callPeer(a, b.peerId, greet, { name: 'Ada' }, undefined, near);
    second.catch(() => {});
    await sleep(systemClock, 20);
    near.pass(LIBP2P_PROTOCOL_LIMITS.directory.deadlineMs);
    await expect(second).rejects.toMatchObject({ code: 'wire/timeout' });
  });

  it('fail immediately with the abort reason when the caller aborts', async () => {
    const [a, b] = await pair();
    const asked = deferred();
    await serveCalls(serving(b), 'directory', [
      defineRpcHandler(greet, async () => {
        asked.resolve();
        return new Promise<never>(() => {});
      }),
    ]);
    const caller = new AbortController();
    const waiting = callPeer(a, b.peerId, greet, { name: 'Ada' }, caller.signal);
    await asked.promise;
    caller.abort(new Error('never mind'));
    await expect(waiting).rejects.toThrow('never mind');
    await expect(callPeer(a, b.peerId, greet, { name: 'Ada' }, caller.signal)).rejects.toThrow('never mind');
  });

  it('in progress fail when the connection is lost, and work again after reconnecting', async () => {
    const [a, b] = await pair();
    const asked = deferred();
    let hanging = true;
    await serveCalls(serving(b), 'directory', [
      defineRpcHandler(greet, async ({ name }) => {
        asked.resolve();
        return hanging ? new Promise<never>(() => {}) : { text: name };
      }),
    ]);
    const lost = callPeer(a, b.peerId, greet, { name: 'Ada' });
    await asked.promise;
    await b.disconnect(a.peerId);
    await expect(lost).rejects.toMatchObject({ kind: 'unavailable' });
    hanging = false;
    await connect(a, b);
    expect(await callPeer(a, b.peerId, greet, { name: 'Ada' })).toEqual({ text: 'Ada' });
  });

  it('to an unconnected peer fail immediately', async () => {
    const [a, b] = [await hosts.start(), await hosts.start()];
    await expect(callPeer(a, b.peerId, greet, { name: 'Ada' })).rejects.toMatchObject({ code: 'host/not-connected' });
  });

  it('close their stream after the idle timeout', async () => {
    const [a, b] = await pair();
    await serveCalls(serving(b), 'directory', [defineRpcHandler(greet, async ({ name }) => ({ text: name }))]);
    const clock = new SteppedTestClock();
    let opened = 0;
    const counting: Pick<P2pHost, 'openStream'> = {
      openStream: (...args) => {
        opened++;
        return a.openStream(...args);
      },
    };
    await callPeer(counting, b.peerId, greet, { name: '1' }, undefined, clock);
    clock.pass(RPC_STREAM_IDLE_TIMEOUT_MS);
    await callPeer(counting, b.peerId, greet, { name: '2' }, undefined, clock);
    expect(opened).toBe(2);
  });
});

describe('the per-peer rate limiter', () => {
  it('refills evenly for each peer, and evicts the least recently seen peer', () => {
    const quota = new PeerRateLimiter({ perMinute: 2, peersMax: 2 });
    expect([quota.take('a', 0), quota.take('a', 0), quota.take('a', 0), quota.take('b', 0)]).toEqual([
      true,
      true,
      false,
      true,
    ]);
    expect([quota.take('a', 30_000), quota.take('a', 30_000)]).toEqual([true, false]);
    quota.take('c', 30_000);
    quota.take('d', 30_000);
    expect([quota.take('a', 30_000), quota.take('a', 30_000)]).toEqual([true, true]);
  });
});

describe('channels', () => {
  const def = defineChannel({
    protocol: 'register',
    up: z.object({ n: z.number(), pad: z.string().optional() }),
    down: z.object({ seen: z.number() }),
  });
  type Serving = MessageChannel<typeof def.down, typeof def.up>;

  it('carry messages in order in both directions until one side closes', async () => {
    const [a, b] = await pair();
    await serveChannel({ host: b, clock: systemClock }, def, async (channel) => {
      for await (const message of channel.messages()) await channel.send({ seen: message.n });
    });
    const channel = await openChannel(a, b.peerId, def);
    for (let n = 0; n < 100; n++) await channel.send({ n });
    await channel.close();
    const seen: number[] = [];
    for await (const message of channel.messages()) seen.push(message.seen);
    expect(seen).toEqual(Array.from({ length: 100 }, (_, n) => n));
  });

  it('notify either side when the other aborts', async () => {
    const [a, b] = await pair();
    const opened: Deferred<Serving>[] = [deferred(), deferred()];
    let count = 0;
    const done = deferred();
    await serveChannel({ host: b, clock: systemClock }, def, async (channel) => {
      opened[count++]?.resolve(channel);
      await done.promise;
    });
    const first = await openChannel(a, b.peerId, def);
    const farFirst = await (opened[0] as Deferred<Serving>).promise;
    const waiting = farFirst.receive();
    first.abort(new Error('gone'));
    await expect(waiting).rejects.toMatchObject({ code: 'stream/closed' });

    const second = await openChannel(a, b.peerId, def);
    const farSecond = await (opened[1] as Deferred<Serving>).promise;
    const here = second.receive();
    farSecond.abort(new Error('gone'));
    await expect(here).rejects.toMatchObject({ code: 'stream/closed' });
    await expect(second.send({ n: 1 })).rejects.toMatchObject({ code: 'stream/closed' });
    done.resolve();
  });

  it('reject invalid messages when sending and when receiving', async () => {
    const [a, b] = await pair();
    const failed = deferred<unknown>();
    await serveChannel({ host: b, clock: systemClock }, def, async (channel) => {
      await channel.receive().catch((error: unknown) => failed.resolve(error));
    });
    const channel = await openChannel(a, b.peerId, def);
    await expect(channel.send({ n: 'one' } as unknown as { n: number })).rejects.toMatchObject({
      code: 'wire/malformed',
    });
    const pad = 'x'.repeat(LIBP2P_PROTOCOL_LIMITS.register.messageBytesMax);
    await expect(channel.send({ n: 1, pad })).rejects.toMatchObject({ code: 'wire/too-large' });

    const raw = await a.openStream(b.peerId, LIBP2P_PROTOCOLS.register, hangTimeoutSignal());
    await raw.write(encodeFrame(Buffer.from('{"n":"one"}')));
    expect(await failed.promise).toMatchObject({ code: 'wire/malformed' });
  });

  it('queue a limited number of messages and time out when the peer does not read', async () => {
    const [a, b] = await pair();
    const done = deferred();
    await serveChannel({ host: b, clock: systemClock }, def, async () => done.promise);
    const clock = new SteppedTestClock();
    const channel = await openChannel(a, b.peerId, def, undefined, clock);
    const pad = 'x'.repeat(LIBP2P_PROTOCOL_LIMITS.register.messageBytesMax - 100);
    const sends = Array.from({ length: 400 }, (_, n) => channel.send({ n, pad: n < 20 ? pad : '' }));
    const results = Promise.allSettled(sends);
    await expect(sends.at(-1)).rejects.toMatchObject({ code: 'wire/too-many' });
    await sleep(systemClock, 50);
    clock.pass(LIBP2P_PROTOCOL_LIMITS.register.deadlineMs);
    const rejected = (await results).filter((result) => result.status === 'rejected');
    expect(rejected.length).toBeGreaterThan(144);
    expect(channel.closed).toBe(true);
    done.resolve();
  });

  it('stop waiting for a message when the caller’s signal aborts', async () => {
    const [a, b] = await pair();
    const done = deferred();
    await serveChannel({ host: b, clock: systemClock }, def, async () => done.promise);
    const channel = await openChannel(a, b.peerId, def);
    const waiter = new AbortController();
    const waiting = channel.receive(waiter.signal);
    waiter.abort(new Error('waited enough'));
    await expect(waiting).rejects.toThrow('waited enough');
    done.resolve();
  });
});

/**
 * Fuzzes the server and client side of each protocol with a peer that sends arbitrary messages. See also
 * decoders.test.ts.
 */
import http from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { z } from 'zod';
import { encodeBlobRequest } from '../../../protocol/blobs/frames.js';
import { computeBlobId, encodeBlobManifest } from '../../../protocol/blobs/manifest.js';
import { serveWholeFiles } from '../../../protocol/blobs/whole-files.js';
import { blake3 } from '../../../protocol/runtime/blake3.js';
import { DomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { encodeFrame, FrameReader } from '../../../protocol/wire/bulk.js';
import { MessageChannel } from '../../../protocol/wire/channel.js';
import { serveHttpTunnelStream, TunnelAgent } from '../../../protocol/wire/http-tunnel.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS, type ProtocolName } from '../../../protocol/wire/limits.js';
import { BlobPiece } from '../../../protocol/wire/messages/blob.pb.js';
import { callPeer, defineRpcHandler, type RpcMethodDefinition, serveCalls } from '../../../protocol/wire/rpc.js';
import { loadProtocolDefinitions } from '../../fixtures/fuzz/calls.js';
import { awaitOrDetectHang, decodeWithinLimits } from '../../fixtures/fuzz/decoder-invariants.js';
import { createFakePeerStream, sampleHints } from '../../fixtures/fuzz/decoders.js';
import { type Json, mutateBytes, mutateJson, type SeededRng, stringifyDeepJson } from '../../fixtures/fuzz/mutation.js';
import { runFuzzRounds } from '../../fixtures/fuzz/rounds.js';
import { generateSchemaSample } from '../../fixtures/fuzz/samples.js';
import { TransferFixture, type TransferNode } from '../../fixtures/protocol/blobs/transfer-fixture.js';
import { SteppedTestClock } from '../../fixtures/protocol/wire/fixture.js';
import { MemoryNetwork } from '../../support/memory-streams.js';

const { calls, channels } = await loadProtocolDefinitions();

const PEER = 'peer';
const SERVER = 'server';
const NEVER = new AbortController().signal;

/** Returns a mutated encoding of the message: usually with a changed JSON value, sometimes with changed bytes. */
function mutateMessage(message: Json, rng: SeededRng): Uint8Array {
  if (rng.below(4) === 0) return mutateBytes(Buffer.from(stringifyDeepJson(message)), rng);
  return Buffer.from(stringifyDeepJson(mutateJson(message, rng)));
}

async function readAll(source: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const part of source) parts.push(part);
  return Buffer.concat(parts);
}

/** Sends a valid and a mutated request to a server with a working handler. The server must not log an error. */
async function fuzzServer(def: RpcMethodDefinition, rng: SeededRng): Promise<void> {
  const { protocol, name } = def;
  const network = new MemoryNetwork();
  const faults: unknown[] = [];
  const log = { ...silentLogger, error: (fault: unknown) => void faults.push(fault) } as unknown as Logger;
  const response = generateSchemaSample(def.response, rng, sampleHints);
  const serving = { host: network.host(SERVER), clock: new SteppedTestClock(), log };
  await serveCalls(serving, protocol, [defineRpcHandler(def, async () => response as z.input<typeof def.response>)]);
  const send = async (message: Uint8Array) => {
    const stream = await network.host(PEER).openStream(SERVER, LIBP2P_PROTOCOLS[protocol], NEVER);
    await stream.write(encodeFrame(message));
    await stream.closeWrite();
    const reply = await new FrameReader(stream).readFrame(LIBP2P_PROTOCOL_LIMITS[protocol].messageBytesMax);
    return JSON.parse(Buffer.from(reply ?? []).toString()) as { ok?: unknown; error?: { code: string } };
  };
  const request: Json = { call: name, body: generateSchemaSample(def.request, rng, sampleHints) };
  expect(
    await awaitOrDetectHang(send(Buffer.from(stringifyDeepJson(request)))),
    stringifyDeepJson(request),
  ).toHaveProperty('ok');
  const reply = await awaitOrDetectHang(send(mutateMessage(request, rng)));
  expect(reply.error?.code ?? 'ok').toMatch(/^(ok|wire\/(malformed|unknown-method|too-large))$/);
  expect(faults).toEqual([]);
}

/** Calls a peer that returns first a valid and then a mutated response. */
async function fuzzClient(def: RpcMethodDefinition, rng: SeededRng): Promise<void> {
  const network = new MemoryNetwork();
  let reply: Uint8Array = new Uint8Array();
  await network
    .host(SERVER)
    .handle(LIBP2P_PROTOCOLS[def.protocol], LIBP2P_PROTOCOL_LIMITS[def.protocol], async (stream) => {
      await new FrameReader(stream).readFrame(LIBP2P_PROTOCOL_LIMITS[def.protocol].messageBytesMax);
      await stream.write(reply);
    });
  const call = () =>
    callPeer(
      network.host(PEER),
      SERVER,
      def,
      generateSchemaSample(def.request, rng, sampleHints) as z.input<typeof def.request>,
      undefined,
      new SteppedTestClock(),
    );
  const ok: Json = { ok: generateSchemaSample(def.response, rng, sampleHints) };
  const error: Json = { error: { code: 'wire/internal', message: 'it {failed}', data: { method: 'x', limit: 3 } } };
  reply = encodeFrame(Buffer.from(stringifyDeepJson(ok)));
  expect(await decodeWithinLimits(reply.length, call), stringifyDeepJson(ok)).toBe('taken');
  const message = mutateMessage(rng.below(4) === 0 ? error : ok, rng);
  reply = rng.below(8) === 0 ? mutateBytes(encodeFrame(message), rng) : encodeFrame(message);
  await decodeWithinLimits(reply.length, call);
}

const REQUEST = 'POST /api/tools HTTP/1.1\r\nhost: x\r\ncontent-length: 5\r\ncookie: galaxysession=a\r\n\r\n{"a"}';
const RESPONSE = 'HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\nset-cookie: a=b\r\n\r\n5\r\n{"a"}\r\n0\r\n\r\n';

const tunnel = {
  /**
   * Sends a mutated request through the tunnel to a Node.js HTTP server. The stream must end without an unhandled
   * error.
   */
  async serve(rng: SeededRng): Promise<void> {
    const server = http.createServer((request, response) => {
      request.on('error', () => {});
      request.resume();
      response.end('served');
    });
    const network = new MemoryNetwork();
    await network
      .host(SERVER)
      .handle(LIBP2P_PROTOCOLS.http, LIBP2P_PROTOCOL_LIMITS.http, (stream) =>
        serveHttpTunnelStream(server, stream, { clock: new SteppedTestClock() }),
      );
    const stream = await network.host(PEER).openStream(SERVER, LIBP2P_PROTOCOLS.http, NEVER);
    await stream.write(mutateBytes(Buffer.from(REQUEST), rng));
    await stream.closeWrite();
    await awaitOrDetectHang(readAll(stream.source()).catch(() => {}));
    await awaitOrDetectHang(network.quiet());
  },
  async call(rng: SeededRng): Promise<void> {
    const network = new MemoryNetwork();
    await network.host(SERVER).handle(LIBP2P_PROTOCOLS.http, LIBP2P_PROTOCOL_LIMITS.http, async (stream) => {
      await stream.write(mutateBytes(Buffer.from(RESPONSE), rng));
    });
    const agent = new TunnelAgent(
      { host: network.host(PEER), clock: new SteppedTestClock() },
      { streamsPerPeerMax: 1 },
    );
    const request = http.request({ agent, host: SERVER, path: '/' });
    const over = new Promise<void>((resolve) => {
      request.on('error', () => resolve());
      request.on('upgrade', (_response, socket) => {
        socket.destroy();
        resolve();
      });
      request.on('response', (response) => {
        response.on('error', () => {});
        response.on('close', () => resolve());
        response.resume();
      });
    });
    request.end();
    await awaitOrDetectHang(over);
    agent.destroy();
  },
};

describe('a peer that sends arbitrary messages', () => {
  const fixture = new TransferFixture(new SteppedTestClock());
  let holder: TransferNode;

  beforeAll(async () => {
    holder = await fixture.node('holder');
  });
  afterAll(() => fixture.remove());

  /** Sends an offer, its chunk, a `have` and a `get` request, one of them mutated, to a holder with a real store. */
  const blobs = async (rng: SeededRng) => {
    const bytes = rng.bytes(20);
    const manifest = encodeBlobManifest(bytes.length, blake3(bytes));
    const id = computeBlobId(manifest);
    const isInside = rng.below(2) === 0;
    const messages = [
      encodeBlobRequest({
        kind: 'offer',
        items: [{ id, size: bytes.length, manifest: isInside ? manifest : undefined }],
      }),
      BlobPiece.encode({ item: 0, chunk: 0 }),
      encodeBlobRequest({ kind: 'have', ids: [id] }),
      encodeBlobRequest({ kind: 'get', id, manifest: true, start: 0, count: 3 }),
    ];
    const at = rng.below(messages.length);
    const frames = messages.map((message, index) => encodeFrame(index === at ? mutateBytes(message, rng) : message));
    const raw = [isInside ? new Uint8Array() : manifest, rng.below(4) === 0 ? mutateBytes(bytes, rng) : bytes];
    const sent = frames.flatMap((frame, index) => [frame, raw[index] ?? new Uint8Array()]);
    const stream = await fixture.network.host(PEER).openStream('holder', LIBP2P_PROTOCOLS.blob, NEVER);
    await stream.write(Buffer.concat(sent));
    await stream.closeWrite();
    await readAll(stream.source()).catch(() => {});
    await fixture.network.quiet();
    expect(fixture.network.errors.splice(0).filter((error) => !(error instanceof DomainError))).toEqual([]);
    expect(holder.fixture.lines.filter(({ level }) => level === 'error')).toEqual([]);
  };

  /** Asks for a file with a mutated frame. The stream must end with the file or a typed error. */
  const wholeFiles = async (rng: SeededRng) => {
    const network = new MemoryNetwork();
    const { blob } = await holder.blobs.put([Buffer.from('whole')] as never);
    await serveWholeFiles({ host: network.host(SERVER), blobs: holder.blobs, clock: new SteppedTestClock() });
    const stream = await network.host(PEER).openStream(SERVER, LIBP2P_PROTOCOLS.volunteerFiles, NEVER);
    await stream.write(mutateBytes(encodeFrame(Buffer.from(blob)), rng));
    await stream.closeWrite();
    expect(['whole', '']).toContain(String(await awaitOrDetectHang(readAll(stream.source()).catch(() => ''))));
    await network.quiet();
    expect(network.errors.filter((error) => !(error instanceof DomainError))).toEqual([]);
  };

  const byChannel = (name: ProtocolName) => async (rng: SeededRng) => {
    for (const { protocol, up, down } of channels.filter((one) => one.protocol === name)) {
      for (const receives of [up, down]) {
        const message = generateSchemaSample(receives, rng, sampleHints);
        const read = (bytes: Uint8Array) =>
          new MessageChannel(createFakePeerStream(encodeFrame(bytes)), {
            protocol,
            sends: up,
            receives,
            clock: new SteppedTestClock(),
          }).receive();
        const valid = Buffer.from(stringifyDeepJson(message));
        expect(await decodeWithinLimits(valid.length, () => read(valid)), stringifyDeepJson(message)).toBe('taken');
        const other = mutateMessage(message, rng);
        await decodeWithinLimits(other.length, () => read(other));
      }
    }
  };

  const byCalls = (protocol: ProtocolName) => async (rng: SeededRng) => {
    for (const def of calls.filter((one) => one.protocol === protocol)) {
      await fuzzServer(def, rng);
      await fuzzClient(def, rng);
    }
  };

  /** The fuzz routine for each protocol. The type makes a missing protocol a compile error. */
  const CONVERSATIONS: Record<ProtocolName, (rng: SeededRng) => Promise<void>> = {
    join: byCalls('join'),
    release: byCalls('release'),
    members: byCalls('members'),
    register: byChannel('register'),
    directory: byCalls('directory'),
    log: byCalls('log'),
    blob: blobs,
    lane: byChannel('lane'),
    httpLane: byChannel('httpLane'),
    http: async (rng) => {
      await tunnel.serve(rng);
      await tunnel.call(rng);
    },
    handover: byCalls('handover'),
    account: byCalls('account'),
    bundles: byCalls('bundles'),
    catalog: byCalls('catalog'),
    course: byCalls('course'),
    sharing: byCalls('sharing'),
    deletion: byCalls('deletion'),
    placement: byCalls('placement'),
    detour: byCalls('detour'),
    lending: byCalls('lending'),
    standby: byCalls('standby'),
    volunteer: byCalls('volunteer'),
    volunteerFiles: wholeFiles,
  };

  it.each(Object.entries(CONVERSATIONS))('gets responses or typed errors on %s', async (protocol, converse) => {
    await runFuzzRounds(protocol, 1 / 3, converse);
  });

  it('cannot stop a holder from accepting the offer of another peer', async () => {
    const bytes = Buffer.from('after all that');
    const sender = await fixture.node('giver');
    const { blob } = await sender.blobs.put([bytes] as never);
    expect(await sender.push('holder', [blob])).toMatchObject([{ held: true }]);
  });

  it('is tested against every defined RPC and channel', () => {
    const served = Object.keys(LIBP2P_PROTOCOLS).filter((protocol) => calls.some((one) => one.protocol === protocol));
    expect(served).toEqual([
      'join',
      'release',
      'members',
      'directory',
      'log',
      'handover',
      'account',
      'course',
      'catalog',
      'sharing',
      'deletion',
      'placement',
      'detour',
      'bundles',
      'lending',
      'standby',
      'volunteer',
    ]);
    expect(channels.map(({ protocol }) => protocol)).toEqual(['lane', 'httpLane', 'register']);
  });
});

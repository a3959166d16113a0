/** A sponsor's host against broken connections and copies of a volunteer. The test plays the sponsor's decisions. */
import { randomBytes } from 'node:crypto';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { sponsorErrors } from '../../../../node/jobs/volunteers/errors.js';
import { VolunteerHost } from '../../../../node/peers/volunteer-host.js';
import { readWholeFileResuming, serveWholeFiles } from '../../../../protocol/blobs/whole-files.js';
import {
  readVolunteerConsoleCall,
  reportVolunteerCall,
  type VolunteerReport,
} from '../../../../protocol/calls/volunteer.js';
import { systemClock as clock, yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { silentLogger as log } from '../../../../protocol/runtime/logging/logger.js';
import type { P2pHostFactory } from '../../../../protocol/runtime/p2p/create-host.js';
import { Listeners } from '../../../../protocol/runtime/waiting/listeners.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { callPeer, defineRpcHandler, serveCalls } from '../../../../protocol/wire/rpc.js';
import { HOST_IMPLEMENTATIONS, TestHostPool } from '../../../fixtures/protocol/runtime/p2p/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';

const NEVER = new AbortController().signal;
const PIECE_BYTES = 1000;
const CONTENT = randomBytes(12 * PIECE_BYTES);
const OFFER = { release: '1', slots: 1, memoryMb: 1, roomBytes: 1, runs: [], toolsRevision: 0 };

async function startSponsor(createHost: P2pHostFactory) {
  const [hosts, key, ends] = [new TestHostPool(createHost), await NodeKey.generate(), new Listeners()];
  const sponsor = {
    isDraining: false,
    registry: { get: () => ({ standing: 'active' }) },
    isActiveVolunteer: () => true,
    disconnected: vi.fn(),
    report(_peer: string, { instance }: VolunteerReport) {
      if (instance !== 'original') throw sponsorErrors('not-enrolled');
      const { isDraining } = this;
      return { standing: 'active', isDraining, obsolete: [], filesRevision: 0, given: { jobs: 0, coreSeconds: 0 } };
    },
  };
  const supplier = { files: {}, forget() {} };
  const client = new VolunteerHost({
    createHost: () => hosts.start(),
    sponsor: () => sponsor,
    supplier,
    clock,
    log,
  } as never);
  const server = await client.open();
  onTestFinished(async () => {
    ends.tell();
    await Promise.all([client.stop(), hosts.stop()]);
  });
  /** Connects a machine that sends one piece for each request, and then stalls. */
  const connect = async (instance: string) => {
    const host = await hosts.start({ key });
    async function* read(_blob: string, { start } = { start: 0 }) {
      yield CONTENT.subarray(start, start + PIECE_BYTES);
      if (start < CONTENT.length) await ends.next();
    }
    await serveWholeFiles({ host, clock, blobs: { read, size: () => CONTENT.length } });
    await serveCalls({ host, clock, log }, 'volunteer', [
      defineRpcHandler(readVolunteerConsoleCall, async () => ({ text: instance })),
    ]);
    await host.connect(server.peerId, server.addresses(), NEVER);
    return {
      report: () => callPeer(host, server.peerId, reportVolunteerCall, { ...OFFER, instance }),
      disconnect: () => host.disconnect(server.peerId),
    };
  };
  return { client, sponsor, connect, peer: key.peerId };
}

describe.each(HOST_IMPLEMENTATIONS)("a sponsor's host on %s", (_name, createHost) => {
  it('continues an output after every break, also if the old connection still looks open', async () => {
    const { client, connect, peer } = await startSponsor(createHost);
    let machine = await connect('original');
    await machine.report();
    let received = Buffer.alloc(0);
    for await (const bytes of client.readFile(peer, 'blob', NEVER)) {
      received = Buffer.concat([received, bytes]);
      expect(received).toEqual(CONTENT.subarray(0, received.length));
      if (received.length % (2 * PIECE_BYTES) === 0) await machine.disconnect();
      machine = await connect('original');
      await machine.report();
    }
    expect(received).toEqual(CONTENT);
  });

  it('calls the accepted machine, although a copy connects first and then leaves', async () => {
    const { client, sponsor, connect, peer } = await startSponsor(createHost);
    const [copy, original] = [await connect('copy'), await connect('original')];
    const askName = () => client.readConsole(peer, '0123456789abcdef', 'stdout', { position: 0, length: 10 });
    await original.report();
    await expect(copy.report()).rejects.toThrow();
    expect(await askName()).toBe('original');
    await copy.disconnect();
    expect(await askName()).toBe('original');
    expect(sponsor.disconnected).not.toHaveBeenCalled();
  });

  it('holds a drain until the volunteer has heard of it', async () => {
    const { client, sponsor, connect } = await startSponsor(createHost);
    const [machine, onAnnounced] = [await connect('original'), vi.fn()];
    await machine.report();
    void client.untilDrainAnnounced(NEVER).then(onAnnounced);
    await machine.report();
    expect(onAnnounced).not.toHaveBeenCalled();
    sponsor.isDraining = true;
    await machine.report();
    expect(onAnnounced).toHaveBeenCalled();
  });
});

it.each([
  ['sends nothing', async () => ({ openStream: () => Promise.reject(new Error('reset')) }), /reset/],
  ['never returns', (signal: AbortSignal) => new Listeners<never>().next(signal), /no response within/],
])('a transfer fails if the volunteer %s', async (_what, untilConnected, message) => {
  const manual = new ManualClock();
  let failure: unknown;
  readWholeFileResuming({ untilConnected, clock: manual }, 'peer', 'blob', NEVER)
    .next()
    .catch((error) => (failure = error));
  for (let minutes = 0; minutes <= 60; minutes++) {
    await yieldToEventLoop();
    manual.advance(60_000);
  }
  expect(String(failure)).toMatch(message);
});

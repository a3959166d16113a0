import { describe, expect, it } from 'vitest';
import { CALM_WAIT_MS, NodeStartGate, START_VERDICT_WAIT_MS } from '../../../../node/peers/start-gate.js';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../../../../protocol/wire/limits.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryNetwork } from '../../../support/memory-streams.js';

const PROTOCOLS = ['members', 'log', 'blob', 'lane'] as const;

async function createFixture() {
  const clock = new ManualClock();
  const network = new MemoryNetwork();
  const gate = new NodeStartGate({ clock, log: silentLogger });
  const handle = gate.guard(network.host('starting'));
  const served: string[] = [];
  for (const name of PROTOCOLS)
    await handle(LIBP2P_PROTOCOLS[name], LIBP2P_PROTOCOL_LIMITS[name], async () => void served.push(name));
  await gate.start();
  const openStreams = async () => {
    for (const name of PROTOCOLS)
      await network.host('peer').openStream('starting', LIBP2P_PROTOCOLS[name], new AbortController().signal);
    await yieldToEventLoop();
  };
  return { clock, network, gate, served, openStreams };
}

describe('a starting node', () => {
  it('serves transfers only once it is admitted, and the member list at once', async () => {
    const { network, gate, served, openStreams } = await createFixture();
    await openStreams();
    expect(served).toEqual(['members']);
    gate.admit();
    await network.quiet();
    expect(served).toEqual(PROTOCOLS);
  });

  it('serves transfers if the coordinator does not decide in time', async () => {
    const { clock, network, served, openStreams } = await createFixture();
    await openStreams();
    await clock.advance(START_VERDICT_WAIT_MS);
    await network.quiet();
    expect(served).toEqual(PROTOCOLS);
  });

  it('ends the transfers to a rejected copy, also when the coordinator is lost afterwards', async () => {
    const { network, gate, served, openStreams } = await createFixture();
    await openStreams();
    gate.reject(new Error('a copy'));
    gate.stopWaiting();
    await openStreams();
    await network.quiet();
    expect(served).toEqual(['members', 'members']);
    expect(network.errors).toHaveLength(6);
  });
});

describe('a starting node that lags', () => {
  async function startLagging() {
    const state = { lagMs: 10_000, isSettled: false };
    const clock = Object.assign(new ManualClock(), { lagMs: () => state.lagMs });
    const gate = new NodeStartGate({ clock, log: silentLogger });
    void gate.settled.then(() => {
      state.isSettled = true;
    });
    await gate.start();
    const isSettledAfter = async (ms: number) => {
      clock.advance(ms);
      await yieldToEventLoop();
      return state.isSettled;
    };
    return { gate, state, isSettledAfter };
  }

  it('dials its contacts after a failed registration only once it has recovered', async () => {
    const { gate, state, isSettledAfter } = await startLagging();
    gate.stopWaiting();
    expect(await isSettledAfter(30_000)).toBe(false);
    state.lagMs = 500;
    expect(await isSettledAfter(1000)).toBe(true);
  });

  it('dials its contacts when its registration is complete, and not at the verdict', async () => {
    const { gate, isSettledAfter } = await startLagging();
    gate.admit();
    expect(await isSettledAfter(1000)).toBe(false);
    gate.settle();
    expect(await isSettledAfter(0)).toBe(true);
  });

  it('does not wait for ever', async () => {
    const { isSettledAfter } = await startLagging();
    expect(await isSettledAfter(CALM_WAIT_MS)).toBe(true);
  });
});

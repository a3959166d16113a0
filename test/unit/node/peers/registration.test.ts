import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { decideNodeRegistration } from '../../../../coordinator/members/admission.js';
import { NodeRegistrationClient, type NodeRegistrationClientDeps } from '../../../../node/peers/registration.js';
import {
  type CoordinatorToNodeMessage,
  NODE_REGISTRATION_PAST_BOOTS_MAX,
  type NodeRegistrationHelloMessage,
  type NodeToCoordinatorMessage,
  nodeRegistrationChannel,
} from '../../../../protocol/calls/register.js';
import { nodeRegistrationErrors } from '../../../../protocol/calls/register-errors.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { p2pHostErrors } from '../../../../protocol/runtime/p2p/host-errors.js';
import { DataFolderStartHistory } from '../../../../protocol/runtime/store/lineage.js';
import { getLagMs, withLagMeter } from '../../../../protocol/runtime/waiting/loop-lag.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { type MessageChannel, serveChannel } from '../../../../protocol/wire/channel.js';
import {
  advanceClockUntil,
  advanceUntilSettled,
  constantRandom,
} from '../../../fixtures/node/network/drain/fixture.js';
import { createPeerStatus, TEST_NETWORK_NAME, TestCredentialIssuer } from '../../../fixtures/node/peers/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';
import { MemoryNetwork } from '../../../support/memory-streams.js';

type Channel = MessageChannel<typeof nodeRegistrationChannel.down, typeof nodeRegistrationChannel.up>;

const DIGEST = {
  state: 'serving' as const,
  slots: 1,
  queued: 0,
  running: 0,
  freeBytes: 1,
  atRiskBytes: 0,
  publicUrl: null,
  logPartners: [],
  heads: [],
};

let running: NodeRegistrationClient[] = [];
let key: NodeKey;
let issuer: TestCredentialIssuer;
beforeEach(async () => {
  key = await NodeKey.generate();
  issuer = await TestCredentialIssuer.create();
});
afterEach(async () => {
  for (const one of running) await one.stop();
  running = [];
});

/** A fake coordinator whose messages the test controls. */
class FakeCoordinator {
  readonly received: NodeToCoordinatorMessage[] = [];
  readonly lines: Channel[] = [];
  /** Overrides the response to a hello, which is a welcome by default. If it returns undefined, nothing is sent. */
  answer: (() => CoordinatorToNodeMessage | undefined) | undefined;
  private readonly clock: ManualClock;

  constructor(clock: ManualClock) {
    this.clock = clock;
  }

  async converse(channel: Channel): Promise<void> {
    const hello = await channel.receive();
    if (hello === undefined) return;
    this.received.push(hello);
    const response = this.answer ? this.answer() : this.welcome();
    if (response) await channel.send(response);
    if (response?.kind === 'refused') return channel.close();
    this.lines.push(channel);
    for await (const message of channel.messages()) this.received.push(message);
  }

  welcome(): CoordinatorToNodeMessage {
    return {
      kind: 'welcome',
      digestIntervalMs: 1000,
      networkUrl: 'http://127.0.0.1:1',
      repository: issuer.coordinator.peerId,
      time: this.clock.now(),
      members: { digest: '0'.repeat(64), members: 0, revocation: 0 },
    };
  }

  get line(): Channel {
    return this.lines.at(-1) as Channel;
  }

  beat(): void {
    for (const line of this.lines)
      if (!line.closed) void line.send({ kind: 'beat', time: this.clock.now() }).catch(() => {});
  }

  digests(): number {
    return this.received.filter(({ kind }) => kind === 'digest').length;
  }

  done(): unknown[] {
    return this.received.filter(({ kind }) => kind === 'done');
  }
}

async function createFixture(change: Partial<NodeRegistrationClientDeps> = {}) {
  const clock = new ManualClock();
  const network = new MemoryNetwork();
  const coordinator = new FakeCoordinator(clock);
  const peer = issuer.coordinator.peerId;
  await serveChannel({ host: network.host(peer), clock }, nodeRegistrationChannel, (channel) =>
    coordinator.converse(channel),
  );
  const members = await issuer.list();
  const token = issuer.credential(key, 'own', clock.now());
  const events: string[] = [];
  const registration = new NodeRegistrationClient(
    {
      checkTerm: async () => {},
      askStanding: async () => true,
      onErasures: () => events.push('erasures'),
      onWitness: () => events.push('witness'),
      onReportsWanted: () => events.push('reports wanted'),
      host: network.host(key.peerId),
      members,
      clock,
      random: constantRandom,
      log: silentLogger,
      coordinator: peer,
      addresses: () => [],
      hasStandby: () => false,
      hello: () => ({
        boot: 1,
        bootNonce: '0'.repeat(32),
        storeId: '0'.repeat(32),
        version: '1.0.0',
        publicUrl: null,
        addresses: [],
        capacityBytes: 1,
        credential: token,
      }),
      digest: () => DIGEST,
      onWelcome: async () => {
        events.push('welcome');
      },
      onAway: () => {
        events.push('away');
      },
      onPeers: (peers) => events.push(`peers ${peers.length}`),
      onReachable: ({ ok }) => events.push(`reachable ${ok}`),
      onClone: ({ code }) => events.push(`clone ${code}`),
      onCommand: async ({ what }) => {
        events.push(what);
      },
      ...change,
    },
    { heartbeatMs: 1000 },
  );
  running.push(registration);
  registration.onChange((registered) => events.push(registered ? 'registered' : 'not registered'));
  /** Advances the clock by `ms` while the coordinator sends a heartbeat every second. */
  const live = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 250) {
      if (passed % 1000 === 0) coordinator.beat();
      clock.advance(250);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return { clock, network, coordinator, members, registration, events, live };
}

const never = () => new AbortController().signal;

describe('registration', () => {
  it('sends a hello, and then a digest every second with increasing sequence numbers', async () => {
    const { clock, coordinator, registration, live } = await createFixture();
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    await live(5000);
    const [hello, ...digests] = coordinator.received;
    expect(hello).toMatchObject({ kind: 'hello', boot: 1, members: { members: 0 } });
    expect(digests.length).toBeGreaterThanOrEqual(5);
    const numbers = digests.map((one) => (one.kind === 'digest' ? one.sequence : 0));
    expect(numbers).toEqual(numbers.map((_, index) => index + 1));
    expect(registration.heardAt).toBeGreaterThan(0);
  });

  it('sends one prompt digest for a burst of changes, and none after it is stopped', async () => {
    const { clock, coordinator, registration, live } = await createFixture();
    registration.news();
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    await live(1000);
    const before = coordinator.digests();
    for (let i = 0; i < 50; i++) registration.news();
    await advanceClockUntil(clock, () => coordinator.digests() > before, 10);
    expect(coordinator.digests()).toBe(before + 1);
    registration.news();
    await registration.stop();
    registration.news();
    const after = coordinator.digests();
    clock.advance(5000);
    expect(coordinator.digests()).toBe(after);
  });

  it('sends digests and receives messages while the welcome handler is still running', async () => {
    let finish: () => void = () => {};
    const { clock, coordinator, registration, events, live } = await createFixture({
      onWelcome: () =>
        new Promise((resolve) => {
          finish = resolve;
        }),
    });
    await registration.start();
    await advanceClockUntil(clock, () => coordinator.lines.length === 1, 1);
    await live(20_000);
    expect(coordinator.digests()).toBeGreaterThanOrEqual(15);
    await coordinator.line.send({ kind: 'peers', peers: [createPeerStatus(issuer.coordinator.peerId)] });
    await advanceClockUntil(clock, () => events.includes('peers 1'), 1);
    expect(registration.registered).toBe(false);
    finish();
    await advanceUntilSettled(clock, registration.whenRegistered(never()), 1);
    expect(coordinator.lines).toHaveLength(1);
  });

  it('disconnects from a silent coordinator, so that the next attempt dials again', async () => {
    const disconnected: string[] = [];
    const network = new MemoryNetwork();
    const host = network.host(key.peerId);
    const { clock, registration, coordinator } = await createFixture({
      host: {
        ...host,
        disconnect: async (peer) => void disconnected.push(peer),
      },
    });
    const there = issuer.coordinator.peerId;
    await serveChannel({ host: network.host(there), clock }, nodeRegistrationChannel, (line) =>
      coordinator.converse(line),
    );
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    expect(disconnected).toEqual([]);
    await advanceClockUntil(clock, () => !registration.registered);
    expect(disconnected).toEqual([there]);
  });

  it('waits longer for a silent coordinator that has said that it lags', async () => {
    const { clock, coordinator, registration } = await createFixture();
    coordinator.answer = () => Object.assign(coordinator.welcome(), { lagMs: 5000 });
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    const since = clock.monotonic();
    await advanceClockUntil(clock, () => !registration.registered, 250);
    expect(clock.monotonic() - since).toBeGreaterThan(15_000);
  });

  it('sends a heartbeat without waiting when what it tells visitors has changed', async () => {
    const { clock, coordinator, registration } = await createFixture();
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    const before = coordinator.digests();
    registration.reportNow();
    await advanceClockUntil(clock, () => coordinator.digests() > before, 0);
  });

  it('slows down with a coordinator that lags, and recovers with it', async () => {
    const manual = new ManualClock();
    const clock = withLagMeter(manual);
    const { coordinator, registration } = await createFixture({ clock });
    coordinator.answer = () => Object.assign(coordinator.welcome(), { lagMs: 8000 });
    await registration.start();
    await registration.whenRegistered(never());
    expect(getLagMs(clock)).toBe(8000);
    await advanceClockUntil(manual, () => coordinator.digests() > 0, 0);
    expect(coordinator.received.filter((message) => 'lagMs' in message)).toEqual([]);
    const since = manual.monotonic();
    coordinator.beat();
    await advanceClockUntil(manual, () => getLagMs(clock) === 0, 1);
    expect(manual.monotonic() - since).toBeLessThan(1000);
  });

  it('works without a coordinator that is slow to answer a hello, and keeps waiting for the answer', async () => {
    let fallbacks = 0;
    const { clock, registration, coordinator } = await createFixture({ onAway: () => void fallbacks++ });
    coordinator.answer = () => undefined;
    await registration.start();
    await advanceUntilSettled(clock, registration.tried);
    expect(fallbacks).toBe(1);
    const since = clock.monotonic();
    await advanceClockUntil(clock, () => clock.monotonic() - since > 40_000, 250);
    await coordinator.line.send(coordinator.welcome());
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    expect(coordinator.lines).toHaveLength(1);
  });

  it('soon gives up an unanswered hello if a standby may have taken over', async () => {
    let fallbacks = 0;
    const change = { hasStandby: () => true, onAway: () => void fallbacks++ };
    const { clock, registration, coordinator } = await createFixture(change);
    coordinator.answer = () => undefined;
    const since = clock.monotonic();
    await registration.start();
    await advanceClockUntil(clock, () => coordinator.lines.length === 2, 250);
    expect(clock.monotonic() - since).toBeLessThan(15_000);
    expect(fallbacks).toBe(1);
  });

  it('reopens the stream when the welcome handler fails', async () => {
    let failures = 2;
    const { clock, coordinator, registration } = await createFixture({
      onWelcome: async () => {
        if (failures-- > 0) throw new Error('a full disk');
      },
    });
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    expect(coordinator.lines).toHaveLength(3);
  });

  it('reports a rejection to waiting callers, retries slowly, and clears the rejection on success', async () => {
    const { clock, coordinator, registration, live } = await createFixture();
    const skew = nodeRegistrationErrors('clock-skew', { seconds: 90, max: 60 });
    coordinator.answer = () => ({
      kind: 'refused',
      code: skew.code,
      data: { seconds: 90, max: 60 },
      message: skew.message,
    });
    await registration.start();
    const waiting = registration.whenRegistered(never());
    waiting.catch(() => {});
    await expect(advanceUntilSettled(clock, waiting)).rejects.toMatchObject({
      code: 'register/clock-skew',
      data: { seconds: 90 },
    });
    await registration.tried;
    expect(registration.refusal?.message).toContain('90 s');
    await expect(registration.whenRegistered(never())).rejects.toMatchObject({ code: 'register/clock-skew' });
    const hellos = coordinator.received.length;
    await live(30_000);
    expect(coordinator.received.length - hellos).toBeGreaterThanOrEqual(2);
    expect(coordinator.received.length - hellos).toBeLessThanOrEqual(4);
    coordinator.answer = undefined;
    await advanceClockUntil(clock, () => registration.registered);
    expect(registration.refusal).toBeUndefined();
  });

  it('sends the earlier start record that a restored coordinator requests, and is admitted', async () => {
    const token = issuer.credential(key, 'own', 0);
    const nonceOf = (start: number) => start.toString(16).padStart(32, '0');
    const clock = new ManualClock();
    const disk = new MemoryStore();
    for (let start = 1; start <= 30; start++)
      await (await DataFolderStartHistory.open(disk, clock, nonceOf(start))).announce();
    const lineage = await DataFolderStartHistory.open(disk, clock, nonceOf(31));
    const {
      clock: time,
      coordinator,
      registration,
      events,
    } = await createFixture({
      hello: (asked) => ({
        boot: 31,
        bootNonce: lineage.nonce,
        storeId: '0'.repeat(32),
        starts: [...lineage.earlierStarts(NODE_REGISTRATION_PAST_BOOTS_MAX, asked)],
        version: '1.0.0',
        publicUrl: null,
        addresses: [],
        capacityBytes: 1,
        credential: token,
      }),
    });
    coordinator.answer = () => {
      const hello = coordinator.received.at(-1) as NodeRegistrationHelloMessage;
      const last = { boot: 2, bootNonce: nonceOf(2), storeId: hello.storeId, mark: 0 };
      const admission = decideNodeRegistration(
        { peerId: key.peerId, nowMs: 0, ...hello },
        { revoked: false, credentialExpiresAtMs: 1, last, live: false, reachable: true, reachableReason: '' },
        { nowMs: 0, graceMs: 1, versionMin: '0', requireReachableUrl: false },
      );
      if (admission.admitted) return coordinator.welcome();
      const data = admission.data as Record<string, string>;
      return { kind: 'refused', code: `register/${admission.code}`, data, message: 'restored' };
    };
    await registration.start();
    await advanceClockUntil(time, () => registration.registered);
    expect(events).toEqual(['welcome', 'registered']);
    expect(coordinator.received.filter(({ kind }) => kind === 'hello')).toHaveLength(2);
  });

  it('reports that its data folder is a clone', async () => {
    const { clock, coordinator, registration, events } = await createFixture();
    coordinator.answer = () => ({
      kind: 'refused',
      code: 'register/old-boot',
      data: { boot: 1, last: 2 },
      message: 'copy',
    });
    await registration.start();
    await advanceClockUntil(clock, () => events.includes('clone register/old-boot'));
    expect(registration.registered).toBe(false);
    await registration.tried;
    // A clone must not start serving, because its entries would compete with those of the original.
    expect(events).not.toContain('away');
  });

  it('queries the lobby when its connection is refused, and learns that it was revoked and why', async () => {
    let asked = 0;
    let revocation: string | undefined;
    const network = new MemoryNetwork();
    const refusingHost: NodeRegistrationClientDeps['host'] = {
      ...network.host(key.peerId),
      peerId: key.peerId,
      isConnected: () => false,
      connect: async (peer) => {
        throw p2pHostErrors('refused', { peer });
      },
    };
    const members = await issuer.list();
    const { clock, registration } = await createFixture({
      host: refusingHost,
      members,
      askStanding: async () => {
        asked += 1;
        if (revocation !== undefined) await members.merge([revocation]);
        return true;
      },
    });
    await registration.start();
    await advanceClockUntil(clock, () => registration.refusal !== undefined);
    expect(asked).toBe(1);
    expect(registration.refusal?.code).toBe('host/refused');
    revocation = issuer.revocation(key, clock.now());
    await advanceClockUntil(clock, () => registration.refusal?.code === 'registration/revoked');
    expect(asked).toBe(2);
    expect(registration.refusal?.message).toBe('This node was revoked from the network: left.');
  });

  it('queries the lobby even if the first failures had another cause, and retries until it responds', async () => {
    let attempts = 0;
    let asked = 0;
    const network = new MemoryNetwork();
    const refusingHost: NodeRegistrationClientDeps['host'] = {
      ...network.host(key.peerId),
      peerId: key.peerId,
      isConnected: () => false,
      connect: async (peer) => {
        attempts += 1;
        throw attempts < 3 ? new Error('the line broke') : p2pHostErrors('refused', { peer });
      },
    };
    const members = await issuer.list();
    const { clock, registration } = await createFixture({
      host: refusingHost,
      members,
      askStanding: async () => {
        asked += 1;
        if (asked < 3) return false;
        await members.merge([issuer.revocation(key, clock.now())]);
        return true;
      },
    });
    await registration.start();
    await advanceClockUntil(clock, () => registration.refusal?.code === 'registration/revoked');
    expect([attempts, asked]).toEqual([5, 3]);
  });

  it('detects a revocation while it is registered', async () => {
    const { clock, coordinator, registration, events } = await createFixture();
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    coordinator.answer = () => ({ kind: 'refused', code: 'register/revoked', data: {}, message: 'revoked' });
    await coordinator.line.send({ kind: 'refused', code: 'register/revoked', data: {}, message: 'revoked' });
    await advanceClockUntil(clock, () => registration.refusal !== undefined, 1);
    expect(registration.refusal?.code).toBe('register/revoked');
    await advanceClockUntil(clock, () => !registration.registered, 1);
    expect(events).toContain('not registered');
  });

  it('treats a silent coordinator as lost, and registers again when it responds', async () => {
    const { clock, coordinator, registration, live } = await createFixture();
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    await live(10_000);
    expect(coordinator.lines).toHaveLength(1);
    for (let i = 0; i < 60 && registration.registered; i++) {
      clock.advance(250);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(registration.registered).toBe(false);
    await advanceClockUntil(clock, () => registration.registered);
    expect(coordinator.lines.length).toBeGreaterThan(1);
  });

  it('does not blame the coordinator for a stall of its own process', async () => {
    const { clock, coordinator, registration, live } = await createFixture();
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    await live(2000);
    // Simulate a suspended machine, which has not yet read the messages that arrived meanwhile.
    const monotonic = clock.monotonic.bind(clock);
    clock.monotonic = () => monotonic() + 60_000;
    clock.advance(2000);
    await live(3000);
    expect(coordinator.lines).toHaveLength(1);
    expect(registration.registered).toBe(true);
  });

  it('is unaffected by a change of the wall clock', async () => {
    const { clock, coordinator, registration, live } = await createFixture();
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    const now = clock.now.bind(clock);
    clock.now = () => now() + 3_600_000;
    await live(5000);
    expect(coordinator.lines).toHaveLength(1);
  });

  it('reconnects automatically to a restarted coordinator', async () => {
    const { clock, network, coordinator, registration, events } = await createFixture();
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    let isDown = true;
    coordinator.answer = () => (isDown ? undefined : coordinator.welcome());
    for (const stream of network.streams) stream.abort(new Error('the coordinator went down'));
    await advanceClockUntil(clock, () => !registration.registered, 1);
    for (let i = 0; i < 100; i++) {
      clock.advance(250);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(registration.registered).toBe(false);
    isDown = false;
    await advanceClockUntil(clock, () => registration.registered);
    expect(events.filter((event) => event === 'welcome')).toHaveLength(2);
  });

  it('stops waiting when the signal is aborted, or immediately if it already was', async () => {
    const { registration } = await createFixture();
    const over = AbortSignal.abort(new Error('too late'));
    await expect(registration.whenRegistered(over)).rejects.toThrow('too late');
    const soon = new AbortController();
    const waiting = registration.whenRegistered(soon.signal);
    soon.abort(new Error('enough'));
    await expect(waiting).rejects.toThrow('enough');
  });

  it('survives an exception while building its digest', async () => {
    let faults = 1;
    const { clock, registration, coordinator } = await createFixture({
      digest: () => {
        if (faults-- > 0) throw new Error('a fault');
        return DIGEST;
      },
    });
    await registration.start();
    await advanceClockUntil(clock, () => coordinator.digests() > 2);
    expect(registration.registered).toBe(true);
  });
});

describe('a message from the coordinator', () => {
  const seal = (id: number) => ({
    kind: 'command' as const,
    id,
    do: { what: 'seal' as const, account: '00000000000000a1', to: issuer.coordinator.peerId, epoch: 2 },
  });

  it('with a command is acknowledged on success, or with an error code on failure', async () => {
    const outcomes: (Error | undefined)[] = [
      undefined,
      nodeRegistrationErrors('revoked'),
      new Error('ENOENT: a fault'),
    ];
    const { clock, coordinator, registration } = await createFixture({
      onCommand: async () => {
        const error = outcomes.shift();
        if (error) throw error;
      },
    });
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    for (const id of [1, 2, 3]) {
      await coordinator.line.send(seal(id));
      await advanceClockUntil(clock, () => coordinator.done().length === id, 1);
    }
    expect(coordinator.done()).toEqual([
      { kind: 'done', command: 1 },
      { kind: 'done', command: 2, code: 'register/revoked' },
      { kind: 'done', command: 3, code: 'registration/failed' },
    ]);
  });

  it('with a slow command delays neither the next command nor the digests', async () => {
    let finish: () => void = () => {};
    const { clock, coordinator, registration, live } = await createFixture({
      onCommand: (command) =>
        command.what === 'seal' && command.epoch === 2
          ? new Promise((resolve) => {
              finish = resolve;
            })
          : Promise.resolve(),
    });
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    await coordinator.line.send(seal(1));
    await coordinator.line.send({ ...seal(2), do: { ...seal(2).do, epoch: 3 } });
    await advanceClockUntil(clock, () => coordinator.done().length === 1, 1);
    const before = coordinator.digests();
    await live(5000);
    expect(coordinator.digests() - before).toBeGreaterThanOrEqual(4);
    finish();
    await advanceClockUntil(clock, () => coordinator.done().length === 2, 1);
  });

  it('delivers the member list and the result of the public URL check', async () => {
    const { clock, coordinator, registration, members, events } = await createFixture();
    await registration.start();
    await advanceUntilSettled(clock, registration.whenRegistered(never()));
    const token = issuer.credential(key, TEST_NETWORK_NAME, clock.now());
    const version = members.version();
    await coordinator.line.send({ kind: 'members', version, tokens: [token] });
    await coordinator.line.send({ kind: 'reachable', url: { ok: true, reason: 'it answers' } });
    await advanceClockUntil(clock, () => members.get(key.peerId) !== undefined && events.includes('reachable true'), 1);
  });
});

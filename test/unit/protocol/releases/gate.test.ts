/** The release gate of one machine, and the decisions on who is refused and who keeps the gate shut. */
import { describe, expect, it } from 'vitest';
import { describeOutdatedMachines, selectOutdatedMachines } from '../../../../bin/cli/outdated-machines.js';
import { listGateBlockers } from '../../../../coordinator/members/gate-blockers.js';
import { ReleaseGate } from '../../../../protocol/releases/gate.js';
import { findReleaseRefusal } from '../../../../protocol/releases/refusal.js';
import { describeError } from '../../../../protocol/runtime/errors.js';
import { UPGRADE_PATHS } from '../../../../protocol/wire/versions.js';

const SIGNED = { release: '0.7.0', token: 'signed' };

describe('a gate', () => {
  function createGate({ isStandalone = false, failures = 0 } = {}) {
    const steps: string[] = [];
    let confirm = () => {};
    const confirmed = new Promise<void>((resolve) => {
      confirm = resolve;
    });
    let attempts = 0;
    const gate = new ReleaseGate({
      stored: undefined,
      isStandalone: () => isStandalone,
      async persist({ token }) {
        if (++attempts <= failures) throw new Error('the disk is full');
        steps.push(`stored ${token}`);
      },
    });
    gate.guard({
      dropOlderPeers: async () => void steps.push('dropped'),
      spreadToken: () => confirmed,
    });
    return { gate, steps, confirm };
  }

  it('of a member refuses a feature while it is shut, and stores nothing', async () => {
    const { gate, steps } = createGate();
    await expect(gate.require('A project')).rejects.toThrow('A project is not available until the whole network runs');
    expect([gate.oldest, steps]).toEqual(['0.6.0', []]);
  });

  it('drops older peers before it is stored, and lets a feature pass only after the peers have the token', async () => {
    const { gate, steps, confirm } = createGate();
    await gate.store(SIGNED);
    const feature = gate.require('A project').then(() => steps.push('feature'));
    await gate.store(SIGNED);
    expect([gate.isOpen, gate.oldest, steps]).toEqual([false, '0.7.0', ['dropped', 'stored signed']]);
    confirm();
    await feature;
    expect(gate.isOpen).toBe(true);
  });

  it('of a standalone node opens for the first feature, and takes the token of the network that it joins', async () => {
    const { gate, steps, confirm } = createGate({ isStandalone: true });
    confirm();
    await Promise.all([gate.require('A project'), gate.require('A large job')]);
    await gate.open(SIGNED);
    expect(steps.filter((step) => step.startsWith('stored'))).toEqual(['stored undefined', 'stored signed']);
  });

  it('lets no feature pass until it could be stored', async () => {
    const { gate, confirm } = createGate({ isStandalone: true, failures: 1 });
    confirm();
    await expect(gate.require('A project')).rejects.toThrow('the disk is full');
    expect([gate.isOpen, gate.statement.gate]).toEqual([false, undefined]);
    await gate.require('A project');
    expect(gate.isOpen).toBe(true);
  });
});

describe('a peer', () => {
  const shut = { name: 'Uppsala', version: '0.7.0', oldest: '0.6.0' };
  const open = { ...shut, oldest: '0.7.0', gate: SIGNED };

  it.each([
    ['of 0.6.0, while the gate is shut', shut, { version: '0.6.0' }, undefined],
    ['of 0.5.0', shut, { version: '0.5.0' }, 'release/too-old'],
    ['of 0.6.0, once the gate is open', open, { version: '0.6.0' }, 'release/gate-open'],
    ['whose gate is open too', open, open, undefined],
    ['that opened its own gate while standalone', shut, { ...open, gate: { release: '0.7.0' } }, 'release/gate-shut'],
  ])('%s is judged alike from both ends', (_what, own, other, code) => {
    const peer = { ...other, name: 'Lyon' };
    for (const refusal of [findReleaseRefusal(own, peer), findReleaseRefusal(peer, own)]) {
      expect(refusal?.code).toBe(code);
      if (code) expect(refusal?.message).toMatch(/^Lyon /);
    }
  });

  it('of 0.5.0 is told both upgrade paths', () => {
    expect(describeError(findReleaseRefusal(shut, { name: 'Lyon', version: '0.5.0' }))).toContain(UPGRADE_PATHS);
  });
});

it('the gate waits for older and unknown machines, but not for those that are gone', () => {
  const member = (name: string, version: string, state = 'serving', presence = 'alive') =>
    ({ record: { name, version, state }, presence }) as Parameters<typeof listGateBlockers>[0][number];
  const members = [
    member('new', '0.7.0'),
    member('old', '0.6.0'),
    member('absent', '0.6.0', 'serving', 'dead'),
    member('never started', '', 'joined', 'dead'),
    member('drained', '0.6.0', 'drained', 'left'),
    member('revoked', '0.5.0', 'revoked', 'dead'),
  ];
  expect(listGateBlockers(members, { version: '0.6.0', isPresent: true })).toEqual([
    { name: 'old', version: '0.6.0', isPresent: true },
    { name: 'absent', version: '0.6.0', isPresent: false },
    { name: 'never started', version: null, isPresent: false },
    { name: 'the standby', version: '0.6.0', isPresent: true },
  ]);
});

it('the check before an upgrade names members, volunteers and machines of unknown version apart', () => {
  const outdated = selectOutdatedMachines([
    { kind: 'member', name: 'Lyon', version: '0.5.0' },
    { kind: 'member', name: 'Porto', version: '0.6.0' },
    { kind: 'volunteer', name: 'desk', version: '0.4.0' },
    { kind: 'volunteer', name: 'laptop', version: null },
  ]);
  expect(describeOutdatedMachines(outdated).map(({ problem }) => problem.split(': ')[1])).toEqual([
    'Lyon (0.5.0).',
    'desk (0.4.0).',
    'laptop.',
  ]);
});

/**
 * Tests that a game day (failure drill) detects broken guarantees, and that a node injects only permitted faults. An
 * end-to-end test runs a game day on real processes.
 */
import { describe, expect, it } from 'vitest';
import type { CoordinatorPeerView } from '../../../../coordinator/members/peer.js';
import { GameDayDataAudit } from '../../../../coordinator/watch/audit.js';
import { type GameDayDrillObservations, gradeGameDayDrill } from '../../../../coordinator/watch/grades.js';
import { GameDayFaultInjector } from '../../../../node/peers/faults.js';
import { FAULT_INJECTION_DELAY_MS, type InjectedFault } from '../../../../protocol/calls/fault.js';
import { silentLogger as log } from '../../../../protocol/runtime/logging/logger.js';
import { allowAllPeersGate } from '../../../../protocol/trust/gater.js';
import { ManualClock } from '../../../fixtures/coordinator/support.js';

it.each<[Partial<GameDayDrillObservations>, string]>([
  [{ nowMs: 1 }, 'waiting, waiting, waiting, waiting, waiting'],
  [{ nowMs: 1000 }, 'broken, broken, broken, broken, waiting'],
  [{ nowMs: 1000, cutMs: 10, noticedMs: 6 }, 'broken, broken, broken, broken, broken'],
  [
    { noticedMs: 5, rehomedMs: 15, intactMs: 20, repairedMs: 99, backMs: 900, mergedMs: 910 },
    'kept, kept, kept, kept, kept',
  ],
  [{ nowMs: 9, noticedMs: 1, backMs: 3, repairedMs: 4, mergedMs: 4 }, 'kept, not tested, not tested, kept, kept'],
  [
    { nowMs: 9, noticedMs: 1, accounts: 0, files: 0, isOver: true },
    'kept, not tested, not tested, not tested, not tested',
  ],
])('grades the observations %j as: %s', (change, expected) => {
  const observations: GameDayDrillObservations = {
    nowMs: 1000,
    isOver: false,
    cutMs: undefined,
    accounts: 2,
    files: 3,
    moved: 0,
    ...change,
  };
  const grades = gradeGameDayDrill(observations, { noticeMs: 5, rehomeMs: 15, catchUpMs: 60, repairMs: 100 });
  expect(grades.map(({ verdict }) => verdict).join(', ')).toBe(expected);
});

it('the audit finds a lost file, a missing copy, a short log and entries that were not merged', async () => {
  const { signal } = new AbortController();
  const files: Record<string, string[]> = { a: ['safe', 'unsafe'], b: ['safe'], c: [], repository: ['safe'] };
  const logs: Record<string, number> = { a: 9, b: 4, repository: 5 };
  let home = 'a';
  const peer = (name: string) =>
    ({ routable: name !== 'a' || home === 'a', record: { peerId: name, name } }) as CoordinatorPeerView;
  async function* each<T>(...items: T[]) {
    yield* items;
  }
  const audit = new GameDayDataAudit(
    {
      registry: { list: () => ['a', 'b', 'c'].map(peer), get: peer },
      directory: { homedAt: () => each('ada'), homeOf: () => home },
      queries: {
        held: async (holder, ids) => new Set(ids.filter((id) => files[holder]?.includes(id))),
        vector: async (holder) => ({ segment: logs[holder] ?? 0 }),
      },
      needed: () => each(...['safe', 'unsafe'].map((blob) => ({ blob, neededBy: new Set(['ada']) }))),
      repository: 'repository',
    },
    { node: 'a', copies: 2 },
  );
  const inspect = async () => [
    await audit.lookAtFiles(signal),
    await audit.lackingLogs(signal),
    await audit.unmerged(signal),
  ];
  await audit.note(signal);
  expect([...audit.files.keys()]).toEqual(['safe']);
  home = 'b';
  expect(await inspect()).toEqual([{ lost: 0, short: 1 }, 1, 1]);
  Object.assign(files, { c: ['safe'] });
  Object.assign(logs, { b: 5 });
  expect(await inspect()).toEqual([{ lost: 0, short: 0 }, 0, 1]);
  Object.assign(files, { b: [], c: [], repository: [] });
  Object.assign(logs, { b: 9 });
  expect(await inspect()).toEqual([{ lost: 1, short: 1 }, 0, 0]);
});

describe('a node on a game day', () => {
  function node(isAllowed: boolean) {
    const clock = new ManualClock();
    const done: string[] = [];
    const faults = new GameDayFaultInjector(
      { die: isAllowed ? () => done.push('died') : undefined, clock, log },
      { coordinator: 'c' },
    );
    const { handle } = faults.call({
      connectedPeers: () => ['c', 'b'],
      disconnect: async (peer) => void done.push(peer),
      onPeer: () => () => {},
    });
    const ask = async (peer: string, fault: InjectedFault) => {
      const response = await handle({ fault }, { peer, signal: new AbortController().signal });
      clock.advance(FAULT_INJECTION_DELAY_MS);
      return [response, done];
    };
    return { clock, ask, gate: faults.around(allowAllPeersGate) };
  }

  it('injects a fault only if its option allows that and the coordinator requests it', async () => {
    expect(await node(false).ask('c', { kind: 'kill' })).toEqual([{ isAgreed: false }, []]);
    expect(await node(false).ask('c', { kind: 'cut', seconds: 5 })).toEqual([{ isAgreed: false }, []]);
    expect(await node(true).ask('b', { kind: 'kill' })).toEqual([{ isAgreed: false }, []]);
    expect(await node(true).ask('c', { kind: 'kill' })).toEqual([{ isAgreed: true }, ['died']]);
  });

  it('ends an injected disconnection automatically', async () => {
    const { clock, ask, gate } = node(true);
    expect(await ask('c', { kind: 'cut', seconds: 5 })).toEqual([{ isAgreed: true }, ['c', 'b']]);
    clock.advance(4999);
    expect(gate.admits('b')).toBe(false);
    clock.advance(1);
    expect(gate.admits('b')).toBe(true);
  });
});

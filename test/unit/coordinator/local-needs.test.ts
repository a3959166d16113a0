import { describe, expect, it } from 'vitest';
import type { PeerState } from '../../../coordinator/members/peer.js';
import { UnreferencedBlobChecker } from '../../../coordinator/repository/deletion-checker.js';
import { LocalOnlyNeedSurvey } from '../../../coordinator/repository/local-needs.js';
import type { LocalOnlyBlobNeeds } from '../../../protocol/calls/placement.js';
import { DAY_MS } from '../../../protocol/deletion/decision.js';
import { isIntermediateVerdict } from '../../../protocol/deletion/intermediate-decision.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';

/** A member without `needs` does not respond. */
type Member = { name: string; needs?: Partial<LocalOnlyBlobNeeds>; state?: PeerState };

/** Melbourne and Perth have local-only accounts, and Lyon once had one. */
function createSurvey(...members: Member[]): LocalOnlyNeedSurvey {
  const institutions = new Map(Object.entries({ Melbourne: true, Perth: true, Lyon: false }));
  return new LocalOnlyNeedSurvey({
    policy: { listLocalOnlyInstitutions: () => institutions },
    members: () => members.map((one, index) => ({ peerId: String(index), state: 'serving', ...one })),
    ask: async (peer, blobs) => {
      const { needs } = members[Number(peer)] as Member;
      if (needs === undefined) throw new Error('no response');
      const among = (some: string[] = []) => some.filter((blob) => blobs.includes(blob));
      return { awaited: among(needs.awaited), held: among(needs.held) };
    },
    log: silentLogger,
  });
}

describe('the survey of local-only needs', () => {
  it('keeps a file until its institution has it on every node that needs it, or on two', async () => {
    const survey = createSurvey(
      { name: 'Melbourne', needs: { awaited: ['nowhere', 'once', 'twice'] } },
      { name: 'Melbourne', needs: { held: ['once', 'twice', 'everywhere'] } },
      { name: 'Melbourne', needs: { held: ['twice'] } },
      { name: 'Perth', needs: { held: ['nowhere', 'once'] } },
    );
    const unneeded = Array.from({ length: 700 }, (_, index) => `unneeded ${index}`);
    expect(await survey.of([...unneeded, 'nowhere', 'once', 'twice', 'everywhere'])).toEqual({
      awaited: new Set(['nowhere', 'once']),
      silent: [],
    });
  });

  it.each<[string, Member, string[]]>([
    ['a silent node', { name: 'Melbourne' }, ['Melbourne']],
    ['a silent node whose account is no longer local-only', { name: 'Lyon' }, ['Lyon']],
    ['no node that never registered', { name: 'Melbourne', state: 'joined' }, []],
    ['no revoked node', { name: 'Melbourne', state: 'revoked' }, []],
    ['no node of another institution', { name: 'Uppsala' }, []],
  ])('waits for %s', async (_what, member, silent) => {
    expect((await createSurvey(member).of(['file'])).silent).toEqual(silent);
  });
});

describe('the cleanup of purged files', () => {
  const now = 10 * DAY_MS;
  const judge = (...members: Member[]) => {
    const log = { needs: { of: async () => ({ neededBy: new Set(), endedAt: undefined }) } } as unknown as AccountLog;
    const reports = { list: () => [{ name: 'Uppsala', until: 5 * DAY_MS }] };
    const deps = { accounts: () => log, reports, localNeeds: createSurvey(...members), clock: { now: () => now } };
    return new UnreferencedBlobChecker(deps, { graceMs: DAY_MS }).judge([
      { blob: 'imported', keptAt: 0 },
      { blob: 'other', keptAt: 0 },
      { blob: 'unreported', keptAt: 6 * DAY_MS },
    ]);
  };

  it('spares a file that a local-only account awaits', async () => {
    expect(await judge({ name: 'Melbourne', needs: { awaited: ['imported'] } })).toEqual([
      { may: 'stay', because: 'needed' },
      { may: 'go' },
      { may: 'stay', because: 'reports', of: ['Uppsala'] },
    ]);
  });

  it.each([
    [true, { name: 'Melbourne', needs: {} }],
    [false, { name: 'Melbourne', needs: { awaited: ['file'] } }],
    [false, { name: 'Melbourne' }],
  ])("lets a drain leave out (%s) an intermediate's file if the local-only institution is %j", async (is, member) => {
    const log = { needs: { of: async () => ({ neededBy: new Set(), endedAt: undefined }) } } as unknown as AccountLog;
    const deps = { accounts: () => log, reports: { list: () => [] }, localNeeds: createSurvey(member) };
    const checker = new UnreferencedBlobChecker({ ...deps, clock: { now: () => now } }, { graceMs: DAY_MS });
    const files = [{ isInUse: true }, { isInUse: false, purgedAt: now }, { isInUse: false, purgedAt: 1 }];
    const verdicts = await checker.judgeIntermediates(
      files.map((facts) => ({ blob: 'file', keptAt: 0, ...facts })),
      { graceMs: DAY_MS, busySince: undefined },
    );
    expect(verdicts.map(isIntermediateVerdict)).toEqual([is, is, is]);
  });

  it('names the silent node first among those that hold it up', async () => {
    const held = (...of: string[]) => ({ may: 'stay', because: 'reports', of });
    expect(await judge({ name: 'Perth' })).toEqual([held('Perth'), held('Perth'), held('Perth', 'Uppsala')]);
  });
});

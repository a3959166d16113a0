/**
 * Mutation tests: past bugs, each with the patches that reintroduce it and the check that must detect it. Patches are
 * applied at load time (apply-mutation.ts), so the product contains no switches for them.
 */

import type { IncidentName } from '../combinations.js';
import type { MUTATION_SCENARIOS } from './scripts.js';

/**
 * A text replacement that reintroduces a bug. `fixed` must occur exactly once in `file`, a path from the project root.
 */
export type SourcePatch = readonly [file: string, fixed: string, faulty: string];

/** A mutation detected in the simulator: the scenario `name` must violate the invariant `breaks`. */
interface SimulatedMutation {
  name: keyof typeof MUTATION_SCENARIOS;
  breaks: string;
}

/** A mutation that one incident of the random runs must detect. */
interface IncidentMutation {
  name: string;
  incident: IncidentName;
  breaks: string;
}

/** A mutation that an ordinary test must detect: in a single decision, or in a component that the simulator replaces. */
export interface UnitTestedMutation {
  name: string;
  test: { file: string; title: string };
}

export type BugMutation = (SimulatedMutation | IncidentMutation | UnitTestedMutation) & {
  edits: readonly SourcePatch[];
};

const LOST = 'nothing acknowledged is lost';
const SERVED = 'everybody is served';
const DELETED = 'no last good copy is deleted';
const LEFT_OUT = 'nothing at risk is left out';
const TWICE = 'nothing at risk is counted twice';
const RECLAIM_DECISION = 'protocol/deletion/reclaim-decision.ts';
const WITHOUT_SURVEY: SourcePatch = [
  'coordinator/repository/local-needs.ts',
  'if (institutions.size === 0) return [];',
  'if (institutions.size >= 0) return [];',
];

export const BUG_MUTATIONS: readonly BugMutation[] = [
  {
    name: 'upload-two-crashes',
    breaks: LOST,
    edits: [
      ['node/jobs/outputs/outcome.ts', 'epoch: 0, unable: true,', 'unable: true,'],
      ['protocol/account/outcome-rank.ts', 'wasJobUnableToRun(outcome) ? UNABLE_RANK : ', ''],
      ['node/jobs/rules/ranked-outcome.ts', '{ ...outcome, epoch: 0 }', 'outcome'],
      ['node/jobs/rules/ranked-outcome.ts', 'result: computeJobResultDigest(outcome)', 'result: undefined'],
    ],
  },
  {
    name: 'safe-word',
    breaks: LOST,
    edits: [['node/network/replication/replication.ts', 'safe &&= this.isLogSafe(', 'this.isLogSafe(']],
  },
  {
    name: 'unreported-change',
    breaks: LEFT_OUT,
    edits: [
      ['protocol/risk/assessment.ts', 'amount: addAmounts(amount),', 'amount: addAmounts({ ...amount, changes: 0 }),'],
    ],
  },
  {
    name: 'unreported-file',
    breaks: LEFT_OUT,
    edits: [
      ['coordinator/members/risk.ts', 'stop?.waiting ?? onlyCopy,', 'stop?.waiting ?? { changes: onlyCopy.changes },'],
    ],
  },
  {
    name: 'untold-change',
    breaks: LEFT_OUT,
    edits: [['node/app/member.ts', 'changes: [...stranded, ...unfetched]', 'changes: unfetched']],
  },
  {
    name: 'untold-file',
    breaks: LEFT_OUT,
    edits: [['node/network/replication/missing-files.ts', "verdict.is !== 'held' &&", "verdict.is === 'lost' &&"]],
  },
  {
    name: 'moved-file-twice',
    breaks: TWICE,
    edits: [
      ['node/network/replication/file-census.ts', 'appraisal !== undefined && fileWorth.hasMoved(appraisal)', 'false'],
    ],
  },
  {
    name: 'stranded-file-twice',
    breaks: TWICE,
    edits: [['node/status/risk.ts', 'subtractAmounts(others, absent, movedWithCopies)', 'others']],
  },
  {
    name: 'tus-then-drain',
    breaks: LOST,
    edits: [['node/network/homes/hand-over.ts', 'await uploads.leave(account, signal);', ';']],
  },
  {
    name: 'drain-race',
    breaks: 'a drain ends well',
    edits: [['coordinator/drains/may-leave.ts', "{ may: 'wait', for: names }", "{ may: 'not' }"]],
  },
  {
    name: 'restored-node',
    breaks: LOST,
    edits: [['coordinator/members/admission.ts', 'if (hasHistory && ', 'if (false && ']],
  },
  {
    name: 'cloned-holder',
    breaks: 'safe data is on the named disks',
    edits: [['node/peers/start-gate.ts', 'if (HELD_PROTOCOLS.has(protocol))', 'if (false)']],
  },
  {
    name: 'full-node-read',
    breaks: SERVED,
    edits: [['protocol/log/account-cache.ts', "if (purpose === 'write' || purpose === 'pass-write') await", 'await']],
  },
  {
    name: 'full-node-upload',
    breaks: LOST,
    edits: [['node/jobs/dispatch/after-run.ts', 'if (!isOutOfSpaceError(error)) {', '{']],
  },
  {
    name: 'write-in-hand-over',
    breaks: SERVED,
    edits: [['protocol/wire/http-proxy.ts', ' || hadNoEffect(upstreamResponse)', '']],
  },
  {
    name: 'stop-tail',
    breaks: LOST,
    edits: [
      ['node/network/shutdown.ts', "await neighbours.now.bringAway('all');", ';'],
      ['node/network/shutdown.ts', "await neighbours.now.bringAway('last changes');", ';'],
    ],
  },
  {
    name: 'restored-coordinator',
    breaks: 'everybody has a home',
    edits: [
      [
        'coordinator/app/standby-services.ts',
        'if (witness !== undefined) await terms.hear(',
        'if (false) await terms.hear(',
      ],
      ['node/network/homes/assignments.ts', 'await this.resyncDirectory(held, term);', ';'],
    ],
  },
  {
    name: 'missed-file',
    breaks: 'the repository is complete',
    edits: [
      [
        'node/network/replication/blob-replicator.ts',
        'const refills = this.isOpen && !this.isDeparting;',
        'const refills = false;',
      ],
      ['coordinator/repository/gap-filler.ts', 'if (due.length === 0)', 'if (due.length >= 0)'],
    ],
  },
  {
    name: 'restored-revocation',
    breaks: 'a revoked node stays out',
    edits: [
      ['coordinator/peers/registration.ts', 'tryFetchMemberList(this.deps, peer, limit)', 'Promise.resolve(true)'],
    ],
  },
  {
    name: 'folder-fsync',
    breaks: 'every ok dataset can be read',
    edits: [['protocol/blobs/blob-committer.ts', 'this.deps.disk.syncFolder(folder)', 'Promise.resolve()']],
  },
  {
    name: 'outcome-twice',
    breaks: 'a job ends once',
    edits: [['node/jobs/rules/ranked-outcome.ts', 'isKnown ? undefined :', 'isKnown ? good :']],
  },
  {
    name: 'late-account',
    breaks: 'a drain ends',
    edits: [['node/network/drain/freeze.ts', 'await accounts.handOver(context);', '']],
  },
  {
    name: 'lost-upload',
    breaks: LOST,
    edits: [['node/jobs/handover/job-handover.ts', ' && !accepting.has(id)', '']],
  },
  {
    name: 'replaced-result',
    breaks: 'a good result stays',
    edits: [
      ['node/jobs/rules/ranked-outcome.ts', '{ ...outcome, epoch: 0 }', 'outcome'],
      ['node/jobs/rules/ranked-outcome.ts', 'result: computeJobResultDigest(outcome)', 'result: undefined'],
    ],
  },
  {
    name: 'lost-writer',
    breaks: LOST,
    edits: [['node/network/homes/orphaned-entries.ts', 'await this.findAccounts();', '']],
  },
  {
    name: 'lost-import',
    breaks: DELETED,
    edits: [WITHOUT_SURVEY, ['protocol/placement/blob-rules.ts', 'isLocal ? served : known', 'known']],
  },
  { name: 'unasked-import', breaks: DELETED, edits: [WITHOUT_SURVEY] },
  {
    name: 'replica-quota',
    breaks: 'every ok dataset can be read',
    edits: [['node/peers/replication-channels.ts', '{ isOwn: true }', '{}']],
  },
  {
    name: 'uncompared-result',
    breaks: 'a constant liar is never believed',
    edits: [
      ['node/jobs/volunteers/check-review.ts', 'this.compare(item, check.theirs, own)', 'this.compare(item, own, own)'],
    ],
  },
  {
    name: 'stale-members',
    incident: 'months away',
    breaks: 'old knowledge proves nothing',
    edits: [
      [
        'node/app/member-sharing.ts',
        'router.ownLeases.isInDoubt(account) || core.neighbours.now.isOutdated(account)',
        "router.ownLeases.isInDoubt(account) && holders.list().some(({ kind }) => kind === 'node')",
      ],
    ],
  },
  {
    name: 'expired-keys',
    incident: 'months away',
    breaks: 'old knowledge proves nothing',
    edits: [
      ['node/app/member.ts', 'if (this.network.registration.exclusion === undefined) return false;', 'return false;'],
    ],
  },
  {
    name: 'copied-folder',
    incident: 'copied folder',
    breaks: 'storage has one owner',
    edits: [['protocol/blobs/ownership/storage-ownership.ts', 'await this.findOtherOwner(claim, isHeir)', 'undefined']],
  },
  {
    name: 'abandoned-disk',
    incident: 'dead disks',
    breaks: 'a lost copy stops counting',
    edits: [['protocol/blobs/blob-store.ts', 'comparison.noteKnownDamage();', '']],
  },
  {
    name: 'unasked-sibling',
    incident: "a sibling's dead disks",
    breaks: 'a lost copy stops counting',
    edits: [
      [
        'node/network/replication/inventories.ts',
        '&& canAskHolder(holder)',
        '&& canAskHolder(holder) && holder.domain !== holders.domain',
      ],
    ],
  },
  {
    name: 'refusing-disk',
    incident: 'refusing disks',
    breaks: 'a refusing disk is avoided',
    edits: [['protocol/blobs/write-refusal.ts', 'this.reason = reason;', '']],
  },
  {
    name: 'unseen-notice',
    incident: 'clean-up',
    breaks: 'nothing is purged early or without its notice',
    edits: [['node/accounts/cleanup/review.ts', 'isMailed || seenAt != null || deleted', 'true']],
  },
  {
    name: 'early-purge',
    incident: 'clean-up',
    breaks: 'nothing is purged early or without its notice',
    edits: [['node/accounts/cleanup/survey.ts', 'atMs: endMs };', 'atMs: endMs - setting.periodMs / 4 };']],
  },
  {
    name: 'unrestored-history',
    incident: 'clean-up',
    breaks: 'nothing is purged early or without its notice',
    edits: [['node/accounts/cleanup/history-use.ts', 'isByOwner && hasExpired(now, history)', 'false']],
  },
  {
    name: 'shared-conversion',
    incident: 'clean-up',
    breaks: 'nothing is purged early or without its notice',
    edits: [['node/data/histories/conversion-purge.ts', 'if (used.has(record.id)) continue;', '']],
  },
  {
    name: 'hosts-rules',
    incident: 'clean-up',
    breaks: 'nothing is purged early or without its notice',
    edits: [
      ['node/accounts/cleanup/cleanup.ts', 'const id = institutions.idOf(account);', 'const id = institutions.id;'],
    ],
  },
  {
    name: 'unreported-copy',
    incident: 'early deletion',
    breaks: 'no referenced file is deleted early',
    edits: [
      [
        'coordinator/repository/deletion-checker.ts',
        '{ busySince: undefined, reports: reports.list() }',
        '{ busySince: undefined, reports: reports.list().filter(({ until }) => until !== undefined) }',
      ],
    ],
  },
  {
    name: 'unpurged-file',
    incident: 'early deletion',
    breaks: 'only purged files are deleted early',
    edits: [[RECLAIM_DECISION, 'purgedAt !== undefined && keptAt < purgedAt', 'keptAt < (purgedAt ?? Infinity)']],
  },
  {
    name: 'confirmed-since',
    incident: 'early deletion',
    breaks: 'only purged files are deleted early',
    edits: [[RECLAIM_DECISION, ' && keptAt < purgedAt', '']],
  },
  {
    name: 'nothing-freed',
    incident: 'early deletion',
    breaks: 'purged files are freed',
    edits: [['protocol/deletion/ask.ts', 'graceMs: 0, early }', 'graceMs: 0 }']],
  },
  {
    name: 'copied-intermediate',
    incident: 'intermediates',
    breaks: 'no intermediate is replicated',
    edits: [
      ['protocol/log/blob-needs.ts', '(isIntermediate(dataset) && !dataset?.wasOrdinary) || ofRivals', 'ofRivals'],
    ],
  },
  {
    name: 'same-bytes',
    incident: 'intermediates',
    breaks: 'no ordinary file is deleted early',
    edits: [
      ['protocol/deletion/intermediate-decision.ts', 'now < endedAt + Math.max(graceMs, shortestGraceMs)', 'false'],
    ],
  },
  {
    name: 'same-id',
    incident: 'moved URI',
    breaks: 'a name means one place',
    edits: [
      ['node/data/file-sources/source-places.ts', "this.isGuest(account) ? 'own institution' : 'here'", "'here'"],
    ],
  },
  {
    name: 'clock-jump',
    test: {
      file: 'test/unit/protocol/runtime/p2p/long-run.test.ts',
      title: 'still works after the clock was set back',
    },
    edits: [['protocol/runtime/p2p/libp2p-node.ts', 'time = systemClock.monotonic()', 'time']],
  },
  {
    name: 'failed-sync',
    test: {
      file: 'test/unit/protocol/runtime/store.test.ts',
      title: 'confirms a batch that is found after reopening',
    },
    edits: [
      [
        'protocol/runtime/store/store.ts',
        'return this.resolveFailedWrite(mark, cause);',
        'return toStoreWriteError(this.folder, cause);',
      ],
    ],
  },
  {
    name: 'store-fsync',
    test: {
      file: 'test/unit/protocol/log/crash.test.ts',
      title: 'has every acknowledged change in its entries and views',
    },
    edits: [['protocol/runtime/store/store.ts', '(batch, { sync: true })', '(batch, { sync: false })']],
  },
  {
    name: 'stop-a-copy',
    test: {
      file: 'test/unit/protocol/runtime/control.test.ts',
      title: 'is not reachable through a copy of the data folder',
    },
    edits: [['protocol/runtime/process-lock.ts', 'return number === getFolderInode(folder);', 'return true;']],
  },
  {
    name: 'same-institution',
    test: {
      file: 'test/unit/coordinator/drain-changes.test.ts',
      title: 'counts two nodes of one institution as one copy',
    },
    edits: [['coordinator/drains/holder-verifier.ts', 'add(holder.domain)', 'add(holder.peerId)']],
  },
  {
    name: 'away-holder',
    test: {
      file: 'test/integration/node/network/drain/drain.test.ts',
      title: 'does not count the copies of a holder that is away',
    },
    edits: [['node/network/drain/procedure.ts', 'excludeOfflineHolders(deps.holders)', 'deps.holders']],
  },
  {
    name: 'half-shared-run',
    test: {
      file: 'test/unit/node/api/shared-runs.test.ts',
      title: 'needs access to both its history and its workflow',
    },
    edits: [['node/data/sharing/access.ts', '[run.history, run.workflow].every(', '[run.history, run.workflow].some(']],
  },
];

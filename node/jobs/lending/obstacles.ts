/** Says what keeps a job from a member, and what an administrator can do about it. No I/O. */

import type { RequiredDataTableRow } from '../../../protocol/account/needs.js';
import type { JobRecord } from '../../../protocol/account/records.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { quoteIfNeeded } from '../../../protocol/runtime/text/shell.js';
import { compareVersions } from '../../../protocol/wire/versions.js';
import { LENDER_TOOL_MISMATCH_MESSAGE } from './lendable.js';

export interface PoolingRemedy {
  /** Where to act: on this node, on the member, or at the institution of the job's owner. */
  at: 'here' | 'member' | 'owner';
  command: string | null;
  note: string | null;
}

/** A reason does not name its member, so that a report can list all members with one obstacle together. */
export interface PoolingObstacle {
  cause:
    | 'offload-off'
    | 'lend-off'
    | 'unreachable'
    | 'release'
    | 'placement'
    | 'local-only'
    | 'job'
    | 'tool'
    | 'programs'
    | 'reference-data'
    | 'resources'
    | 'other';
  reason: string;
  remedies: PoolingRemedy[];
}

/** What the remedies for a job depend on. */
export interface RemedyContext {
  job: Pick<JobRecord, 'tool' | 'toolVersion' | 'references'>;
  /** This node's institution. */
  institution: string;
  /** Whether this node has the job's tool and reference data, and so can publish them. */
  canPublish: boolean;
  /** The fewest cores on which the job runs. */
  cores: number;
}

const run = (at: PoolingRemedy['at'], words: string[], note: string | null = null): PoolingRemedy => ({
  at,
  command: ['galaxy-node', ...words].map(quoteIfNeeded).join(' '),
  note,
});
const advise = (at: PoolingRemedy['at'], note: string): PoolingRemedy => ({ at, command: null, note });

export const OFFLOAD_OFF: PoolingObstacle = {
  cause: 'offload-off',
  reason: 'this node sends no jobs (jobs.offload)',
  remedies: [run('here', ['pool', 'on'])],
};

export const LEND_OFF: PoolingObstacle = {
  cause: 'lend-off',
  reason: 'it does not lend slots (jobs.lend)',
  remedies: [run('member', ['pool', 'on'])],
};

export const UNREACHABLE: PoolingObstacle = {
  cause: 'unreachable',
  reason: 'it does not respond',
  remedies: [run('member', ['doctor'], 'start the node if it is stopped')],
};

export function describeLastingObstacle(cause: PoolingObstacle['cause'], reason: string): PoolingObstacle {
  return { cause, reason: reason.replace(/\.$/, ''), remedies: [] };
}

/** A tool's digest covers the release, so nodes of different releases never run each other's jobs. */
export function findReleaseObstacle(own: string, version: string | undefined): PoolingObstacle | undefined {
  if (version === undefined || version === own) return undefined;
  const [at, newer] = compareVersions(version, own) < 0 ? (['member', own] as const) : (['here', version] as const);
  return {
    cause: 'release',
    reason: `it runs release ${version}, and this node ${own}`,
    remedies: [advise(at, `upgrade to ${newer} (docs/operate/upgrading.md)`)],
  };
}

/** `wider` is this node's list with the idle members that it lacks. */
export function describeUnlistedMember(wider: readonly string[]): PoolingObstacle {
  return {
    cause: 'placement',
    reason: "it is not in this node's replication.maySendTo",
    remedies: [
      run(
        'here',
        ['config', 'set', 'replication.maySendTo', JSON.stringify(wider)],
        'they may then store replicas too',
      ),
    ],
  };
}

function describeRejectedInstitution(institution: string): PoolingObstacle {
  return {
    cause: 'placement',
    reason: `it does not accept data from ${institution} (replication.mayHoldFrom)`,
    remedies: [run('member', ['config', 'set', 'replication.mayHoldFrom', 'LIST'], `its list with ${institution}`)],
  };
}

/** Interprets a reason of `findStorageRuleViolation`. `owner` is the public name of the job's owner. */
export function describePlacementObstacle(reason: string, owner: string): PoolingObstacle {
  if (reason.startsWith('the account is local-only'))
    return {
      cause: 'local-only',
      reason,
      remedies: [run('owner', ['user', 'local-only', owner, 'off'], 'only if the data may leave the institution')],
    };
  const rejected = /does not store data from (.*) \(replication\.mayHoldFrom\)$/.exec(reason)?.[1];
  if (rejected !== undefined) return describeRejectedInstitution(rejected);
  const sender = /^(.*) does not allow its users' data at .* \(replication\.maySendTo\)$/.exec(reason)?.[1];
  if (sender === undefined) return describeLastingObstacle('placement', reason);
  return {
    cause: 'placement',
    reason: `${sender} does not allow its users' data there (replication.maySendTo)`,
    remedies: [run('owner', ['config', 'set', 'replication.maySendTo', 'LIST'], 'its list with the member')],
  };
}

/** Interprets a rejection of all jobs. Rejections carry no code, so this relies on their wording. */
export function describeNodeRejection(reason: string): PoolingObstacle {
  if (reason.includes('(jobs.lend)')) return LEND_OFF;
  if (reason.endsWith('did not respond')) return UNREACHABLE;
  const rejected = /accept data from (.*) \(replication\.mayHoldFrom\)$/.exec(reason)?.[1];
  return rejected === undefined ? describeLastingObstacle('other', reason) : describeRejectedInstitution(rejected);
}

/** Interprets a lender's rejection of a job. An unknown reason is passed on without a remedy. */
export function describeJobRejection(reason: string, context: RemedyContext): PoolingObstacle {
  const { tool, toolVersion, references = [] } = context.job;
  if (reason === `${tool} ${toolVersion} is not installed`) return describeMissingTool(context, false);
  if (reason === LENDER_TOOL_MISMATCH_MESSAGE) return describeOtherToolCopy(context);
  if (reason.startsWith(`The tool ${tool} cannot run on this node`)) {
    const missing = /this node: (.*? is not installed)/.exec(reason)?.[1] ?? 'a program is not installed';
    return {
      cause: 'programs',
      reason: `it cannot run ${tool}: ${missing}`,
      remedies: [run('member', ['tool', 'programs', tool])],
    };
  }
  const row = references.find(({ table, key }) => reason.includes(`not have the reference data "${key}" (${table})`));
  if (row !== undefined) return describeMissingReference(row, context);
  if (reason.includes('(jobs.lendSlots)')) {
    const note = `N must hold its borrowed jobs and ${pluralise(context.cores, 'more core')}`;
    return { cause: 'resources', reason, remedies: [run('member', ['config', 'set', 'jobs.lendSlots', 'N'], note)] };
  }
  const shortfall = /it would get .* instead of .*/.exec(reason)?.[0];
  return shortfall === undefined ? describeNodeRejection(reason) : describeShortfall(shortfall, context.cores);
}

export function describeShortfall(reason: string, cores: number): PoolingObstacle {
  const more = /\bcores? instead/.test(reason)
    ? run('member', ['config', 'set', 'jobs.slots', String(cores)], 'unless its machine or its rules set the limit')
    : advise('member', 'give the tool more in the routing rules');
  return { cause: 'resources', reason, remedies: [more, advise('here', 'or request less (docs/tools/routing.md)')] };
}

/** `mayLackPrograms`: the member's catalogue is the source, which also omits the tools that cannot run. */
export function describeMissingTool(context: RemedyContext, mayLackPrograms: boolean): PoolingObstacle {
  const { tool, toolVersion } = context.job;
  return {
    cause: 'tool',
    reason: `it lacks ${tool} ${toolVersion}${mayLackPrograms ? ' or its programs' : ''}`,
    remedies: [
      ...shareTool(context),
      ...(mayLackPrograms ? [run('member', ['tool', 'programs', tool], 'if it has the tool already')] : []),
    ],
  };
}

export function describeOtherToolCopy(context: RemedyContext): PoolingObstacle {
  const { tool, toolVersion } = context.job;
  return {
    cause: 'tool',
    reason: `its files of ${tool} ${toolVersion} differ from the job's`,
    remedies: [advise('member', 'remove its copy of the tool'), ...shareTool(context)],
  };
}

export function describeMissingReference(
  { table, key }: RequiredDataTableRow,
  context: RemedyContext,
): PoolingObstacle {
  return {
    cause: 'reference-data',
    reason: `it lacks the reference data "${key}" (${table}), or has other content under that key`,
    remedies: shareBundle(`data:${table}/${key}`, [], context, 'remove other content under that key first'),
  };
}

function shareTool(context: RemedyContext): PoolingRemedy[] {
  const { tool, toolVersion } = context.job;
  const repository = /\/repos\/([^/]+\/[^/]+)\//.exec(tool)?.[1];
  const name = repository === undefined ? `tool:${tool}@${toolVersion}` : `repository:${repository}`;
  return shareBundle(name, ['--allow-code', '--programs'], context, null);
}

function shareBundle(name: string, flags: string[], context: RemedyContext, note: string | null): PoolingRemedy[] {
  if (!context.canPublish)
    return [run('member', ['bundle', 'install', name, ...flags], 'once a member that has it has published it')];
  return [
    run('here', ['bundle', 'publish', name], 'every member can then read it'),
    run('member', ['bundle', 'install', name, '--from', context.institution, ...flags], note),
  ];
}

/** What `doctor` makes of what it has seen: a finding for each check, with its mend. Pure. */

import type { Diagnosis } from '../../node/network/network-facts.js';
import type { NodeReport } from '../../node/status/node-status.js';
import { isDomainError, printable } from '../../protocol/runtime/errors.js';
import { publicUrlMend } from '../../protocol/runtime/http/public-url.js';
import type { LaneCounts } from '../../protocol/runtime/p2p/host.js';
import { counted, inBytes, inDate, inTime } from '../../protocol/runtime/text/amounts.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { CREDENTIAL_GRACE_MS } from '../../protocol/trust/credential.js';
import { CLOCK_SKEW_MAX_MS } from '../../protocol/wire/limits.js';

export interface Finding {
  check: string;
  /** `failed`: it does not work. `warning`: it works in part, or not for long. `unknown`: it could not be looked at. */
  level: 'ok' | 'unknown' | 'warning' | 'failed';
  found: string;
  mend: string | null;
}

/** A finding before it is given the name of its check. */
export type Verdict = Omit<Finding, 'check'>;

export const ok = (found: string): Verdict => ({ level: 'ok', found, mend: null });
export const unknown = (found: string, mend: string): Verdict => ({ level: 'unknown', found, mend });
export const warning = (found: string, mend: string): Verdict => ({ level: 'warning', found, mend });
export const failed = (found: string, mend: string): Verdict => ({ level: 'failed', found, mend });

export function failedBy(error: unknown): Verdict {
  if (isDomainError(error)) return failed(error.message, error.mend);
  return failed(printable(error instanceof Error ? error.message : String(error)), 'Mend that, and ask again.');
}

const DAY_MS = 86_400_000;
/** The way from the coordinator is in the difference too, so that a smaller one says nothing. */
const CLOCK_NOTICED_MS = 5000;
const SET_CLOCK = 'Let NTP set the clock: timedatectl set-ntp true';
const NAMED_MAX = 8;

export function judgeClock(seen: {
  now: number;
  folderMadeAt: number;
  aheadMs: number | null;
  /** Null: the system does not say. */
  isSynchronised: boolean | null;
}): Verdict {
  const { now, folderMadeAt, aheadMs, isSynchronised } = seen;
  if (aheadMs !== null && Math.abs(aheadMs) > CLOCK_NOTICED_MS) {
    const found = `It is ${inTime(Math.abs(aheadMs))} ${aheadMs > 0 ? 'ahead of' : 'behind'} the coordinator's.`;
    return (Math.abs(aheadMs) > CLOCK_SKEW_MAX_MS ? failed : warning)(found, SET_CLOCK);
  }
  if (now < folderMadeAt - CLOCK_SKEW_MAX_MS) {
    return failed(`It says ${inDate(now)}, which is before this data folder was made.`, SET_CLOCK);
  }
  if (isSynchronised === false) return warning('It is not synchronised, and will drift.', SET_CLOCK);
  if (aheadMs !== null) return ok("It agrees with the coordinator's.");
  if (isSynchronised) return ok('It is synchronised.');
  return unknown(`It says ${inDate(now)}; the system does not tell whether NTP sets it.`, 'Compare it with yours.');
}

export function judgeDisk(seen: {
  folder: string;
  freeBytes: number;
  totalBytes: number;
  /** Null where the file system has no such limit. */
  freeFiles: number | null;
  minFreeBytes: number;
}): Verdict {
  const { folder, freeBytes, totalBytes, freeFiles, minFreeBytes } = seen;
  const found = `${inBytes(freeBytes)} of ${inBytes(totalBytes)} are free in ${folder}`;
  const mend = 'Free some space, or move the data to a larger disk.';
  if (freeBytes < minFreeBytes) return failed(`${found}; below ${inBytes(minFreeBytes)} new data is refused.`, mend);
  if (freeFiles !== null && freeFiles < 10_000) {
    return (freeFiles === 0 ? failed : warning)(`${found}, but only ${counted(freeFiles, 'inode')}.`, mend);
  }
  return freeBytes < Math.max(2 * minFreeBytes, totalBytes / 20) ? warning(`${found}.`, mend) : ok(`${found}.`);
}

export function judgeCoordinator(network: NonNullable<NodeReport['network']>, failure: string | null): Verdict {
  if (network.registered) return ok(`This node is registered in the network "${network.name}".`);
  if (network.problem !== null) {
    return failed(`It refuses this node: ${failure ?? network.problem}`, 'Do what it says; the node keeps trying.');
  }
  return failed(
    `It does not answer${failure === null ? '.' : `: ${failure}`}`,
    "Check that the coordinator runs, and that the firewall lets this machine out to the coordinator's network.listen.",
  );
}

export function judgePeers(peers: NodeReport['peers']): Verdict {
  const expected = peers.filter(({ kind, liveness }) => kind === 'node' && liveness === 'alive');
  const cut = expected.filter(({ connected, onDemand }) => !connected && !onDemand).map(({ name }) => name);
  if (cut.length === 0) return ok(`${counted(expected.length, 'other node')} can be reached.`);
  return warning(
    `There is no connection to ${named(cut)}.`,
    'Give network.listen a fixed port and open it in the firewall; behind a NAT set network.announce.',
  );
}

/** Nothing is said before a large file has travelled. */
export function judgeFastLane({ opened, missed }: Pick<LaneCounts, 'opened' | 'missed'>): Verdict | undefined {
  const used = opened.dialled + opened.accepted;
  if (used > 0) return ok(`Large files have taken it ${counted(used, 'time')} since the start.`);
  if (missed === 0) return undefined;
  return warning(
    'No peer was reached on it, so large files go through libp2p, which is slower.',
    'The log says why, at "no fast lane". Let TLS through to the port of network.listen, and upgrade older peers.',
  );
}

export function judgePublicUrl(reachable: { ok: boolean; reason: string } | null, hasOne: boolean): Verdict {
  if (reachable?.ok) return ok('The coordinator has fetched it, and sends browsers there.');
  if (reachable)
    return warning(
      `This node cannot receive redirects, so users come through the coordinator: ${reachable.reason}.`,
      publicUrlMend(reachable.reason),
    );
  if (!hasOne) {
    return warning(
      'There is none, so this node cannot receive redirects, and its users come through the coordinator.',
      publicUrlMend('no public URL'),
    );
  }
  return unknown('The coordinator has not tried it yet.', 'Ask again when the node is registered.');
}

export function judgeCredential(credential: Diagnosis['credential'], now: number): Verdict {
  const invite = "Ask the coordinator's operator for a new invitation.";
  if (credential === null) return failed('The member list has no credential of this node.', invite);
  const { expiresAt } = credential;
  const renew =
    'The coordinator renews it: see that the node is registered. An older coordinator does so when the node restarts.';
  if (now > expiresAt + CREDENTIAL_GRACE_MS) return failed(`It expired on ${inDate(expiresAt)}.`, invite);
  if (now > expiresAt) return failed(`It expired on ${inDate(expiresAt)}.`, renew);
  const found = `It holds until ${inDate(expiresAt)}.`;
  return expiresAt - now < 14 * DAY_MS ? warning(found, renew) : ok(found);
}

export function judgePrograms(tools: readonly { missing: string[] }[], unloaded: number): Verdict {
  const lacking = tools.filter(({ missing }) => missing.length > 0);
  const lines = [
    ...(lacking.length > 0
      ? [
          `${lacking.length} of ${counted(tools.length, 'tool')} cannot run without ${named([...new Set(lacking.flatMap(({ missing }) => missing))])}.`,
        ]
      : []),
    ...(unloaded > 0 ? [`${counted(unloaded, 'wrapper')} could not be loaded.`] : []),
  ];
  if (lines.length === 0) return ok(`All ${tools.length} tools have their programs.`);
  return warning(
    lines.join(' '),
    '`galaxy-node tool list` says which. Install the programs, or set tools.conda or tools.container.',
  );
}

export function findingsText(findings: readonly Finding[]): string[] {
  const width = Math.max(...findings.map(({ check }) => check.length));
  const count = (level: Finding['level']) => findings.filter((finding) => finding.level === level).length;
  const lines = findings.flatMap(({ check, level, found, mend }) => [
    `${(level === 'failed' ? 'FAILED' : level).padEnd(7)}  ${check.padEnd(width)}  ${withoutControlCharacters(found)}`,
    ...(mend ? [`${' '.repeat(width + 11)}→ ${withoutControlCharacters(mend)}`] : []),
  ]);
  return [...lines, '', `${counted(count('failed'), 'check')} failed, ${counted(count('warning'), 'warning')}.`];
}

function named(names: readonly string[]): string {
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '';
  return `${names.slice(0, NAMED_MAX).join(', ')}${more}`;
}

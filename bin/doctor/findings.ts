/** Pure functions that turn the observations of `doctor` into findings, each with a suggested fix. */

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
  /** Severity: `failed` means broken, `warning` means degraded or about to fail, and `unknown` means not checked. */
  level: 'ok' | 'unknown' | 'warning' | 'failed';
  /** What the check observed. */
  found: string;
  /** The suggested fix, or null if none is needed. */
  mend: string | null;
}

/** The result of one check, without the check's name. */
export type Verdict = Omit<Finding, 'check'>;

export const ok = (found: string): Verdict => ({ level: 'ok', found, mend: null });
export const unknown = (found: string, hint: string): Verdict => ({ level: 'unknown', found, mend: hint });
export const warning = (found: string, hint: string): Verdict => ({ level: 'warning', found, mend: hint });
export const failed = (found: string, hint: string): Verdict => ({ level: 'failed', found, mend: hint });

export function failedBy(error: unknown): Verdict {
  if (isDomainError(error)) return failed(error.message, error.mend);
  return failed(
    printable(error instanceof Error ? error.message : String(error)),
    'Fix this error, and run this command again.',
  );
}

const DAY_MS = 86_400_000;
/** Smallest clock offset that is reported. The measurement includes the network latency from the coordinator. */
const CLOCK_OFFSET_WARNING_MS = 5000;
const SET_CLOCK = 'Enable NTP: timedatectl set-ntp true';
const NAMED_MAX = 8;

export function judgeClock(observed: {
  now: number;
  folderMadeAt: number;
  aheadMs: number | null;
  /** Whether NTP synchronises the clock, or null if the system does not report it. */
  isSynchronised: boolean | null;
}): Verdict {
  const { now, folderMadeAt, aheadMs, isSynchronised } = observed;
  if (aheadMs !== null && Math.abs(aheadMs) > CLOCK_OFFSET_WARNING_MS) {
    const found = `The clock is ${inTime(Math.abs(aheadMs))} ${aheadMs > 0 ? 'ahead of' : 'behind'} the coordinator's.`;
    return (Math.abs(aheadMs) > CLOCK_SKEW_MAX_MS ? failed : warning)(found, SET_CLOCK);
  }
  if (now < folderMadeAt - CLOCK_SKEW_MAX_MS) {
    return failed(`The clock shows ${inDate(now)}, which is before this data folder was created.`, SET_CLOCK);
  }
  if (isSynchronised === false) return warning('The clock is not synchronised and will drift.', SET_CLOCK);
  if (aheadMs !== null) return ok("The clock agrees with the coordinator's.");
  if (isSynchronised) return ok('The clock is synchronised.');
  return unknown(
    `The clock shows ${inDate(now)}; the system does not report whether NTP is active.`,
    'Check that this time is correct.',
  );
}

export function judgeDisk(observed: {
  folder: string;
  freeBytes: number;
  totalBytes: number;
  /** Number of free inodes, or null if the file system has no inode limit. */
  freeFiles: number | null;
  minFreeBytes: number;
}): Verdict {
  const { folder, freeBytes, totalBytes, freeFiles, minFreeBytes } = observed;
  const found = `${inBytes(freeBytes)} of ${inBytes(totalBytes)} are free in ${folder}`;
  const hint = 'Free some space, or move the data to a larger disk.';
  if (freeBytes < minFreeBytes) return failed(`${found}; below ${inBytes(minFreeBytes)} new data is refused.`, hint);
  if (freeFiles !== null && freeFiles < 10_000) {
    return (freeFiles === 0 ? failed : warning)(`${found}, but only ${counted(freeFiles, 'inode')}.`, hint);
  }
  return freeBytes < Math.max(2 * minFreeBytes, totalBytes / 20) ? warning(`${found}.`, hint) : ok(`${found}.`);
}

export function judgeCoordinator(network: NonNullable<NodeReport['network']>, failure: string | null): Verdict {
  if (network.registered) return ok(`This node is registered in the network "${network.name}".`);
  if (network.problem !== null) {
    return failed(
      `The coordinator rejects this node: ${failure ?? network.problem}`,
      'Resolve the cause given above. The node keeps retrying.',
    );
  }
  return failed(
    `The coordinator is not responding${failure === null ? '.' : `: ${failure}`}`,
    "Check that the coordinator is running, and that the firewall allows outgoing connections to the coordinator's network.listen port.",
  );
}

export function judgePeers(peers: NodeReport['peers']): Verdict {
  const expected = peers.filter(({ kind, liveness }) => kind === 'node' && liveness === 'alive');
  const disconnected = expected.filter(({ connected, onDemand }) => !connected && !onDemand).map(({ name }) => name);
  if (disconnected.length === 0) return ok(`${counted(expected.length, 'other node')} can be reached.`);
  return warning(
    `There is no connection to ${formatNames(disconnected)}.`,
    'Give network.listen a fixed port and open it in the firewall; behind a NAT set network.announce.',
  );
}

/** Assesses the fast transfer channel. Returns undefined until a large transfer has been attempted. */
export function judgeFastLane({ opened, missed }: Pick<LaneCounts, 'opened' | 'missed'>): Verdict | undefined {
  const used = opened.dialled + opened.accepted;
  if (used > 0) return ok(`The fast transfer channel was used ${counted(used, 'time')} since the node started.`);
  if (missed === 0) return undefined;
  return warning(
    'No peer was reachable on the fast transfer channel, so large files go through libp2p, which is slower.',
    'Search the log for "fast transfer channel unavailable". Allow TLS to the network.listen port, and upgrade older peers.',
  );
}

export function judgePublicUrl(reachable: { ok: boolean; reason: string } | null, hasOne: boolean): Verdict {
  if (reachable?.ok) return ok('The coordinator has verified the public URL and redirects browsers to it.');
  if (reachable)
    return warning(
      `This node cannot receive redirects, so the coordinator proxies its users: ${reachable.reason}.`,
      publicUrlMend(reachable.reason),
    );
  if (!hasOne) {
    return warning(
      'This node has no public URL, so it cannot receive redirects and the coordinator proxies its users.',
      publicUrlMend('no public URL'),
    );
  }
  return unknown(
    'The coordinator has not checked the public URL yet.',
    'Run this command again once the node is registered.',
  );
}

export function judgeCredential(credential: Diagnosis['credential'], now: number): Verdict {
  const invite = "Ask the coordinator's operator for a new invitation.";
  if (credential === null) return failed('The member list has no credential for this node.', invite);
  const { expiresAt } = credential;
  const renew =
    'Make sure that the node is registered, so that the coordinator renews the credential. With an older coordinator, restart the node.';
  if (now > expiresAt + CREDENTIAL_GRACE_MS) return failed(`The credential expired on ${inDate(expiresAt)}.`, invite);
  if (now > expiresAt) return failed(`The credential expired on ${inDate(expiresAt)}.`, renew);
  const found = `The credential is valid until ${inDate(expiresAt)}.`;
  return expiresAt - now < 14 * DAY_MS ? warning(found, renew) : ok(found);
}

export function judgePrograms(tools: readonly { missing: string[] }[], unloaded: number): Verdict {
  const lacking = tools.filter(({ missing }) => missing.length > 0);
  const lines = [
    ...(lacking.length > 0
      ? [
          `${lacking.length} of ${counted(tools.length, 'tool')} cannot run without ${formatNames([...new Set(lacking.flatMap(({ missing }) => missing))])}.`,
        ]
      : []),
    ...(unloaded > 0 ? [`${counted(unloaded, 'wrapper')} could not be loaded.`] : []),
  ];
  if (lines.length === 0) return ok(`The required programs of all ${tools.length} tools are available.`);
  return warning(
    lines.join(' '),
    '`galaxy-node tool list` shows the affected tools. Install the programs, or set tools.conda or tools.container.',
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

function formatNames(names: readonly string[]): string {
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '';
  return `${names.slice(0, NAMED_MAX).join(', ')}${more}`;
}

/** Pure functions that turn the observations of `doctor` into findings, each with a suggested fix. */

import type { PeerConnectionDiagnostics } from '../../node/network/network-snapshot.js';
import type { NodeStatusReport } from '../../node/status/node-status.js';
import { describeMissingTutorialTools, INSTALL_TUTORIAL_TOOLS_COMMAND } from '../../node/toolbox/shed/missing-tools.js';
import type { Toolbox } from '../../node/toolbox/tool.js';
import { isDomainError, sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { getRejectedPublicUrlHint } from '../../protocol/runtime/http/public-url.js';
import type { FastChannelCounters } from '../../protocol/runtime/p2p/host.js';
import { formatBytes, formatDuration, formatUtcDateTime, pluralise } from '../../protocol/runtime/text/amounts.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { MEMBER_CREDENTIAL_GRACE_MS } from '../../protocol/trust/credential.js';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../../protocol/wire/limits.js';

export interface DoctorFinding {
  check: string;
  /** Severity: `failed` means broken, `warning` means degraded or about to fail, and `unknown` means not checked. */
  level: 'ok' | 'unknown' | 'warning' | 'failed';
  /** What the `doctor` check observed. */
  found: string;
  /** The suggested fix, or null if none is needed. */
  mend: string | null;
}

/** The result of one check, without the check's name. */
export type DoctorCheckResult = Omit<DoctorFinding, 'check'>;

export const createDoctorOkResult = (found: string): DoctorCheckResult => ({ level: 'ok', found, mend: null });
export const createDoctorUnknownResult = (found: string, hint: string): DoctorCheckResult => ({
  level: 'unknown',
  found,
  mend: hint,
});
export const createDoctorWarning = (found: string, hint: string): DoctorCheckResult => ({
  level: 'warning',
  found,
  mend: hint,
});
export const createDoctorFailure = (found: string, hint: string): DoctorCheckResult => ({
  level: 'failed',
  found,
  mend: hint,
});

export function errorToCheckResult(error: unknown): DoctorCheckResult {
  if (isDomainError(error)) return createDoctorFailure(error.message, error.mend);
  return createDoctorFailure(
    sanitiseForDisplay(error instanceof Error ? error.message : String(error)),
    'Fix this error, and run this command again.',
  );
}

const DAY_MS = 86_400_000;
/** Smallest clock offset that is reported. The measurement includes the network latency from the coordinator. */
const CLOCK_OFFSET_WARNING_MS = 5000;
const SET_CLOCK = 'Enable NTP: timedatectl set-ntp true';
const NAMED_MAX = 8;

export function assessClock(observed: {
  now: number;
  folderMadeAt: number;
  aheadMs: number | null;
  /** Whether NTP synchronises the clock, or null if the system does not report it. */
  isSynchronised: boolean | null;
}): DoctorCheckResult {
  const { now, folderMadeAt, aheadMs, isSynchronised } = observed;
  if (aheadMs !== null && Math.abs(aheadMs) > CLOCK_OFFSET_WARNING_MS) {
    const found = `The clock is ${formatDuration(Math.abs(aheadMs))} ${aheadMs > 0 ? 'ahead of' : 'behind'} the coordinator's.`;
    return (Math.abs(aheadMs) > REGISTRATION_CLOCK_SKEW_MS_MAX ? createDoctorFailure : createDoctorWarning)(
      found,
      SET_CLOCK,
    );
  }
  if (now < folderMadeAt - REGISTRATION_CLOCK_SKEW_MS_MAX) {
    return createDoctorFailure(
      `The clock shows ${formatUtcDateTime(now)}, which is before this data folder was created.`,
      SET_CLOCK,
    );
  }
  if (isSynchronised === false) return createDoctorWarning('The clock is not synchronised and will drift.', SET_CLOCK);
  if (aheadMs !== null) return createDoctorOkResult("The clock agrees with the coordinator's.");
  if (isSynchronised) return createDoctorOkResult('The clock is synchronised.');
  return createDoctorUnknownResult(
    `The clock shows ${formatUtcDateTime(now)}; the system does not report whether NTP is active.`,
    'Check that this time is correct.',
  );
}

export function assessDiskSpace(
  observed: {
    folder: string;
    freeBytes: number;
    totalBytes: number;
    /** Number of free inodes, or null if the file system has no inode limit. */
    freeFiles: number | null;
    minFreeBytes: number;
  },
  hint = 'Free some space, or move the data to a larger disk.',
): DoctorCheckResult {
  const { folder, freeBytes, totalBytes, freeFiles, minFreeBytes } = observed;
  const found = `${formatBytes(freeBytes)} of ${formatBytes(totalBytes)} are free in ${folder}`;
  if (freeBytes < minFreeBytes)
    return createDoctorFailure(`${found}; below ${formatBytes(minFreeBytes)} new data is refused.`, hint);
  if (freeFiles !== null && freeFiles < 10_000) {
    return (freeFiles === 0 ? createDoctorFailure : createDoctorWarning)(
      `${found}, but only ${pluralise(freeFiles, 'inode')}.`,
      hint,
    );
  }
  return freeBytes < Math.max(2 * minFreeBytes, totalBytes / 20)
    ? createDoctorWarning(`${found}.`, hint)
    : createDoctorOkResult(`${found}.`);
}

export function assessCoordinatorConnection(
  network: NonNullable<NodeStatusReport['network']>,
  failure: string | null,
): DoctorCheckResult {
  if (network.registered) return createDoctorOkResult(`This node is registered in the network "${network.name}".`);
  if (network.problem !== null) {
    return createDoctorFailure(
      `The coordinator rejects this node: ${failure ?? network.problem}`,
      'Resolve the cause given above. The node keeps retrying.',
    );
  }
  return createDoctorFailure(
    `The coordinator is not responding${failure === null ? '.' : `: ${failure}`}`,
    "Check that the coordinator is running, and that the firewall allows outgoing connections to the coordinator's network.listen port, or WebSockets to the network's address (through HTTPS_PROXY, if set).",
  );
}

export function assessPeerConnections(peers: NodeStatusReport['peers']): DoctorCheckResult {
  const expected = peers.filter(({ kind, liveness }) => kind === 'node' && liveness === 'alive');
  const disconnected = expected.filter(({ connected, onDemand }) => !connected && !onDemand).map(({ name }) => name);
  const relayed = expected.filter(({ route }) => route === 'relay').map(({ name }) => name);
  const slower = relayed.length === 0 ? '' : `, ${formatNames(relayed)} only through a relay, which is slower`;
  if (disconnected.length === 0)
    return createDoctorOkResult(`${pluralise(expected.length, 'other node')} can be reached${slower}.`);
  return createDoctorWarning(
    `There is no connection to ${formatNames(disconnected)}.`,
    'Give network.listen a fixed port and open it in the firewall; behind a NAT set network.announce. A relay also works if the coordinator or a reachable member has network.relay.',
  );
}

/** Assesses the fast transfer channel. Returns undefined until a large transfer has been attempted. */
export function assessFastChannel({
  opened,
  missed,
}: Pick<FastChannelCounters, 'opened' | 'missed'>): DoctorCheckResult | undefined {
  const used = opened.dialled + opened.accepted;
  if (used > 0)
    return createDoctorOkResult(
      `The fast transfer channel was used ${pluralise(used, 'time')} since the node started.`,
    );
  if (missed === 0) return undefined;
  return createDoctorWarning(
    'No peer was reachable on the fast transfer channel, so large files go through libp2p, which is slower.',
    'Search the log for "fast transfer channel unavailable". Allow TLS to the network.listen port.',
  );
}

export function assessPublicUrl(reachable: { ok: boolean; reason: string } | null, hasOne: boolean): DoctorCheckResult {
  if (reachable?.ok)
    return createDoctorOkResult('The coordinator has verified the public URL and redirects browsers to it.');
  if (reachable)
    return createDoctorWarning(
      `This node cannot receive redirects, so the coordinator proxies its users: ${reachable.reason}.`,
      getRejectedPublicUrlHint(reachable.reason),
    );
  if (!hasOne) {
    return createDoctorWarning(
      'This node has no public URL, so it cannot receive redirects and the coordinator proxies its users.',
      getRejectedPublicUrlHint('no public URL'),
    );
  }
  return createDoctorUnknownResult(
    'The coordinator has not checked the public URL yet.',
    'Run this command again once the node is registered.',
  );
}

export function assessCredentialExpiry(
  credential: PeerConnectionDiagnostics['credential'],
  now: number,
): DoctorCheckResult {
  const invite = "Ask the coordinator's operator for a new invitation.";
  if (credential === null) return createDoctorFailure('The member list has no credential for this node.', invite);
  const { expiresAt } = credential;
  const renew = 'Make sure that the node is registered, so that the coordinator renews the credential.';
  if (now > expiresAt + MEMBER_CREDENTIAL_GRACE_MS)
    return createDoctorFailure(`The credential expired on ${formatUtcDateTime(expiresAt)}.`, invite);
  if (now > expiresAt) return createDoctorFailure(`The credential expired on ${formatUtcDateTime(expiresAt)}.`, renew);
  const found = `The credential is valid until ${formatUtcDateTime(expiresAt)}.`;
  return expiresAt - now < 14 * DAY_MS ? createDoctorWarning(found, renew) : createDoctorOkResult(found);
}

export function assessToolRequirements(tools: readonly { missing: string[] }[], unloaded: number): DoctorCheckResult {
  const lacking = tools.filter(({ missing }) => missing.length > 0);
  const lines = [
    ...(lacking.length > 0
      ? [
          `${lacking.length} of ${pluralise(tools.length, 'tool')} cannot run without ${formatNames([...new Set(lacking.flatMap(({ missing }) => missing))])}.`,
        ]
      : []),
    ...(unloaded > 0 ? [`${pluralise(unloaded, 'wrapper')} could not be loaded.`] : []),
  ];
  if (lines.length === 0)
    return createDoctorOkResult(`The required programs of all ${tools.length} tools are available.`);
  return createDoctorWarning(
    lines.join(' '),
    '`galaxy-node tool list` shows the affected tools. `galaxy-node tool programs [ID]` installs their programs.',
  );
}

/** Missing tutorial tools are no warning, because most nodes do not teach. */
export function assessTutorialTools(toolbox: Pick<Toolbox, 'tool' | 'lacks'>): DoctorCheckResult {
  const missing = describeMissingTutorialTools(toolbox);
  return createDoctorOkResult(
    missing === undefined
      ? "The tools for Galaxy's introductory tutorials are installed."
      : `${missing} Before teaching, run \`${INSTALL_TUTORIAL_TOOLS_COMMAND}\`.`,
  );
}

export function formatDoctorFindings(findings: readonly DoctorFinding[]): string[] {
  const width = Math.max(...findings.map(({ check }) => check.length));
  const count = (level: DoctorFinding['level']) => findings.filter((finding) => finding.level === level).length;
  const lines = findings.flatMap(({ check, level, found, mend }) => [
    `${(level === 'failed' ? 'FAILED' : level).padEnd(7)}  ${check.padEnd(width)}  ${withoutControlCharacters(found)}`,
    ...(mend ? [`${' '.repeat(width + 11)}→ ${withoutControlCharacters(mend)}`] : []),
  ]);
  return [...lines, '', `${pluralise(count('failed'), 'check')} failed, ${pluralise(count('warning'), 'warning')}.`];
}

export function formatNames(names: readonly string[]): string {
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : '';
  return `${names.slice(0, NAMED_MAX).join(', ')}${more}`;
}

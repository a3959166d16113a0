/** Explains to the operator which nodes browsers cannot use directly. Pure. */
import { isLoopbackHost } from '../../protocol/runtime/addresses.js';
import { getRejectedPublicUrlHint } from '../../protocol/runtime/http/public-url.js';
import type { CoordinatorPeerView, OperatorNodeListEntry } from './peer.js';

/** A problem that affects redirects to a group of nodes, and its fix. */
export interface BrowserRedirectToNodeProblem {
  problem: string;
  remedy: string;
}

const NAMES_MAX = 5;
const PROBLEMS_MAX = 10;

/** Whether browsers forbid a page of the network to fetch from this URL. */
export function isMixedContent(publicUrl: string, networkUrl: string): boolean {
  return networkUrl.startsWith('https:') && /^http:/i.test(publicUrl) && !isLoopbackHost(new URL(publicUrl).hostname);
}

/** Returns a node's verified URL without a final slash, or '' if browsers reach it at the network's address. */
export function getDirectBaseUrl({ url, record }: CoordinatorPeerView): string {
  return url.verified ? (record.publicUrl?.replace(/\/$/, '') ?? '') : '';
}

type Row = Pick<OperatorNodeListEntry, 'name' | 'state' | 'presence' | 'publicUrl' | 'urlVerified' | 'urlReason'>;

export function findNodesUnusableByBrowsers(rows: readonly Row[], networkUrl: string): BrowserRedirectToNodeProblem[] {
  const alive = rows.filter(({ presence, state }) => presence === 'alive' && state !== 'revoked');
  const byReason = new Map<string, Row[]>();
  for (const row of alive.filter(({ urlVerified }) => !urlVerified)) {
    const group = byReason.get(row.urlReason) ?? [];
    group.push(row);
    byReason.set(row.urlReason, group);
  }
  const problems = [...byReason].slice(0, PROBLEMS_MAX).map(([reason, group]) => ({
    problem: `${names(group)} cannot receive redirects: ${reason}.`,
    remedy: getRejectedPublicUrlHint(reason),
  }));
  const others = [...byReason.values()].slice(PROBLEMS_MAX).flat();
  if (others.length > 0) {
    problems.push({
      problem: `${names(others)} cannot receive redirects for other reasons.`,
      remedy: '`galaxy-coordinator peers --json` lists every reason.',
    });
  }
  const plain = alive.filter(
    ({ urlVerified, publicUrl }) => urlVerified && isMixedContent(publicUrl ?? '', networkUrl),
  );
  if (plain.length > 0) {
    problems.push({
      problem: `Browsers cannot measure the latency to ${names(plain)} directly, and their traffic is not encrypted: the URL uses plain HTTP in an HTTPS network.`,
      remedy: 'Serve the node over HTTPS, or turn allowPlainHttp off.',
    });
  }
  return problems;
}

function names(rows: readonly Row[]): string {
  const shown = rows.slice(0, NAMES_MAX).map(({ name, publicUrl }) => (publicUrl ? `${name} (${publicUrl})` : name));
  return shown.join(', ') + (rows.length > NAMES_MAX ? ` and ${rows.length - NAMES_MAX} more` : '');
}

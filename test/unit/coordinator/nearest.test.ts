import { describe, expect, it } from 'vitest';
import { chooseLatencyProbeNodes } from '../../../coordinator/members/candidates.js';
import { findNodesUnusableByBrowsers } from '../../../coordinator/members/redirects.js';
import {
  chooseBestNodeForUser,
  type UserRoutingCandidateNode,
  withMeasuredLatencies,
} from '../../../coordinator/members/routing.js';
import { findPublicUrlProblem } from '../../../coordinator/peers/reachability.js';
import {
  parseBrowserToNodeLatencies,
  renderLatencyProbePage,
  splitLatencyReportFromUrl,
} from '../../../protocol/runtime/http/timing-page.js';

const IDLE = { state: 'serving', routable: true, slots: 2, queued: 0, running: 0, assigned: 0 } as const;
const node = (peerId: string, more: Partial<UserRoutingCandidateNode> = {}): UserRoutingCandidateNode => ({
  ...IDLE,
  peerId,
  name: peerId,
  ...more,
});
const chosen = (report: string, ...nodes: UserRoutingCandidateNode[]) =>
  chooseBestNodeForUser({}, withMeasuredLatencies(nodes, parseBrowserToNodeLatencies(report))).node;

describe('measured latencies', () => {
  it('rank an unmeasured node after nodes that responded, and before nodes that did not', () => {
    expect(chosen('b.300_c.200', node('a'), node('b'), node('c'))).toBe('c');
    expect(chosen('a.x_c.200', node('a'), node('b'), node('c', { state: 'draining' }))).toBe('b');
    expect(chosen('a.x_b.200', node('a'), node('b', { queued: 100, running: 2 }))).toBe('b');
  });

  it('also apply to other nodes of the same institution', () => {
    expect(chosen('a.90_b.5', node('a'), node('b', { users: 30 }), node('c', { name: 'b' }))).toBe('c');
  });

  it.each<Partial<UserRoutingCandidateNode>>([
    { forbidden: 'a placement rule' },
    { gap: { open: 1, recent: 0 } },
    { gap: { open: 0, recent: 1 } },
    { isFull: true },
    { queued: 101 },
    { state: 'draining' },
    { state: 'revoked' },
  ])('never select a node with %j', (obstacle) => {
    expect(chosen('a.0_b.x', node('a', obstacle), node('b'))).toBe('b');
  });

  it.each(['a.-1', 'a.NaN', 'a.1e9', 'a.1000', 'a.', '.1', 'a.1;Path=/', 'a.x_b.x'])(
    'ignore the report %s',
    (report) => {
      expect(parseBrowserToNodeLatencies(report).size).toBe(0);
    },
  );

  it.each([
    '//example.org?galaxy_rtt=',
    '/\\example.org?galaxy_rtt=',
    '/a?not_galaxy_rtt=',
    '/a?galaxy_rtt=&b',
    '/a&galaxy_rtt=',
  ])('are not read from %s', (url) => expect(splitLatencyReportFromUrl(url)).toEqual({ url, reported: undefined }));
});

it("the timing page allows no markup injection from a link, and no CSP injection from a node's URL", () => {
  const urls = ['https://a.example:8443/g/healthz', 'https://a;sandbox/"><img>', 'https://[2001:db8::1]/', '/ping'];
  const { body, headers } = renderLatencyProbePage(
    '/"><img>',
    urls.map((url) => ({ peerId: 'a', url })),
    { isSecure: true },
  );
  expect(body).not.toContain('<img');
  expect(headers['content-security-policy']).toMatch(/connect-src https:\/\/a\.example:8443 https: 'self'$/);
});

describe('candidates among 1000 nodes', () => {
  const nodes = Array.from({ length: 1000 }, (_, index) => ({
    name: `${index}`,
    location: { lat: 50, lon: index / 100 },
    isRelayed: false,
  }));
  const names = (...given: Parameters<typeof chooseLatencyProbeNodes>) =>
    chooseLatencyProbeNodes(...given).map(({ name }) => name);

  it('are the nearest institutions, and nodes without a location', () => {
    const ranked = [...nodes.flatMap((one) => [one, { ...one }]), { name: 'x', location: undefined, isRelayed: false }];
    expect(names(ranked, { isLocated: true, seed: 77 }).join('')).toBe('01234x56');
  });

  it('are spread over the map for a client without a location', () => {
    const melbourne = { name: 'Melbourne', location: { lat: -38, lon: 145 }, isRelayed: false };
    expect(names([...nodes, melbourne], { isLocated: false, seed: 77 })).toContain('Melbourne');
  });

  it("differ between clients when no location is known, and fit a browser's connection limit per origin", () => {
    const plain = nodes.map(({ name }) => ({ name, location: undefined, isRelayed: true }));
    expect(new Set([1, 500].flatMap((seed) => names(plain, { isLocated: false, seed }))).size).toBe(12);
  });
});

describe('redirects', () => {
  it.each(['http://127.0.0.1:8080', 'https://localhost', 'http://[::1]', 'http://0.0.0.0'])(
    'go to %s only in a network on one machine',
    (url) => {
      const local = { allowPlainHttp: true, listen: '127.0.0.1:8070' };
      expect(findPublicUrlProblem(url, local)).toBeUndefined();
      expect(findPublicUrlProblem(url, { ...local, publicUrl: 'https://galaxy.example' })).toContain('loopback');
      expect(findPublicUrlProblem(url, { ...local, listen: '0.0.0.0:8070' })).toContain('loopback');
    },
  );

  const row = {
    name: 'A',
    state: 'serving',
    presence: 'alive',
    publicUrl: 'http://a.example',
    urlVerified: true,
    urlReason: '',
  } as const;

  it('to plain http are reported in an https network, even where they are allowed', () => {
    expect(findNodesUnusableByBrowsers([row], 'http://galaxy.example')).toEqual([]);
    expect(findNodesUnusableByBrowsers([row], 'https://galaxy.example')[0]?.problem).toContain('plain HTTP');
  });

  it('that fail at 1000 nodes are summarised in a short list', () => {
    const rows = Array.from({ length: 1000 }, (_, index) => ({ ...row, urlVerified: false, urlReason: `${index}` }));
    const problems = findNodesUnusableByBrowsers(rows, 'https://galaxy.example');
    expect(problems).toHaveLength(11);
    expect(problems.at(-1)?.problem).toContain('985 more');
  });
});

import { beforeEach, describe, expect, it } from 'vitest';
import { findPublicUrlProblem, NodeReachabilityChecker } from '../../../coordinator/peers/reachability.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { signToken } from '../../../protocol/trust/signed.js';

describe('the reachability check of a public URL', () => {
  let key: NodeKey;
  const requestedUrls: string[] = [];
  const check = (respond: (nonce: string) => Response | Promise<Response>) =>
    new NodeReachabilityChecker(
      {
        clock: systemClock,
        random: systemRandom,
        fetch: async (input) => {
          requestedUrls.push(String(input));
          return respond(new URL(String(input)).searchParams.get('nonce') ?? '');
        },
      },
      { allowPlainHttp: false },
    );
  const signed = (by: NodeKey, nonce: string) => signToken(by, 'reachability', { nonce });

  beforeEach(async () => {
    key = await NodeKey.generate();
    requestedUrls.length = 0;
  });

  it('passes with a nonce signed by the node, as a JSON string or in an object', async () => {
    const ok = await check((nonce) => Response.json({ token: signed(key, nonce) })).url(
      'https://a.example/g/',
      key.peerId,
    );
    expect(ok).toMatchObject({ verified: true });
    expect(requestedUrls[0]).toMatch(/^https:\/\/a\.example\/g\/galaxy-node\/reachability\?nonce=[0-9a-f]{32}$/);
    const text = await check((nonce) => Response.json(signed(key, nonce))).url('http://127.0.0.1:1', key.peerId);
    expect(text).toMatchObject({ verified: true });
  });

  it.each<[string, (nonce: string, other: NodeKey, mine: NodeKey) => Response, RegExp]>([
    ["another node's signature", (nonce, other) => Response.json({ token: signed(other, nonce) }), /another node/],
    ['a replayed token', (_nonce, _other, mine) => Response.json({ token: signed(mine, 'old') }), /another nonce/],
    [
      'another kind of token',
      (nonce, _other, mine) => Response.json({ token: signToken(mine, 'x', { nonce }) }),
      /could not be fetched/,
    ],
    ['a page', () => new Response('<html>'), /could not be fetched/],
    ['an error', () => new Response('', { status: 404 }), /status 404/],
    ['an oversized body', () => new Response('x'.repeat(10_000)), /too long/],
  ])('fails when the response is %s', async (_name, respond, reason) => {
    const other = await NodeKey.generate();
    const result = await check((nonce) => respond(nonce, other, key)).url('https://a.example', key.peerId);
    expect(result.verified).toBe(false);
    expect(result.reason).toMatch(reason);
  });

  it('reports why the URL could not be fetched', async () => {
    const failing = check(() =>
      Promise.reject(new TypeError('fetch failed', { cause: new Error('connection refused') })),
    );
    expect((await failing.url('https://a.example', key.peerId)).reason).toContain('connection refused');
  });

  it.each([
    ['https://a.example', undefined],
    ['http://127.0.1.2:8080', undefined],
    ['http://localhost:8080', undefined],
    ['http://a.example', 'plain http'],
    ['http://169.254.169.254', 'plain http'],
    ['ftp://a.example', 'neither'],
    ['rubbish', 'not a URL'],
  ])('accepts %s as a public URL, or rejects it with a reason and without fetching it', async (url, reason) => {
    const problem = findPublicUrlProblem(url, { allowPlainHttp: false });
    if (reason === undefined) expect(problem).toBeUndefined();
    else expect(problem).toContain(reason);
    if (reason !== undefined) {
      const result = await check(() => Response.json({})).url(url, key.peerId);
      expect(result.verified).toBe(false);
      expect(requestedUrls).toEqual([]);
    }
    expect(findPublicUrlProblem('http://a.example', { allowPlainHttp: true })).toBeUndefined();
  });
});

/**
 * Checks that a node is reachable from outside: its libp2p address by dialling it, and its public URL by requesting a
 * signed nonce. Users are never redirected to an unverified URL, which could be a typo or someone else's server.
 */

import {
  PUBLIC_URL_PROOF_TOKEN_KIND,
  type PublicUrlReachability,
  publicUrlProofSchema,
  REACHABILITY_PATH,
} from '../../protocol/calls/join.js';
import { isLoopbackHost } from '../../protocol/runtime/addresses.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { splitHostPort } from '../../protocol/runtime/p2p/listen.js';
import { type Random, randomHex } from '../../protocol/runtime/random.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { withPatience } from '../../protocol/runtime/waiting/loop-lag.js';
import { verifySignedToken } from '../../protocol/trust/signed.js';
import type { PublicUrlCheckResult } from '../members/peer.js';

const FETCH_MS = 5000;
const DIAL_MS = 5000;
const RESPONSE_BYTES_MAX = 8192;

export interface NodeReachabilityCheckerDeps {
  clock: Clock;
  random: Random;
  fetch: typeof fetch;
}

export interface PublicUrlRules {
  allowPlainHttp: boolean;
  /** The coordinator's own `publicUrl`. With `listen`, it shows whether users connect from other machines. */
  publicUrl?: string | null;
  listen?: string;
}

export class NodeReachabilityChecker {
  constructor(
    private readonly deps: NodeReachabilityCheckerDeps,
    private readonly options: PublicUrlRules,
  ) {}

  async url(publicUrl: string | null, peerId: string, signal?: AbortSignal): Promise<PublicUrlCheckResult> {
    const atMs = this.deps.clock.monotonic();
    if (publicUrl === null) return { verified: false, reason: 'no public URL is set', atMs };
    const problem = findPublicUrlProblem(publicUrl, this.options);
    if (problem !== undefined) return { verified: false, reason: problem, atMs };
    const nonce = randomHex(this.deps.random, 16);
    try {
      const target = `${publicUrl.replace(/\/$/, '')}${REACHABILITY_PATH}?nonce=${nonce}`;
      const { status, text } = await runWithTimeout(withPatience(this.deps.clock), FETCH_MS, signal, async (limit) => {
        const response = await this.deps.fetch(target, { redirect: 'error', signal: limit });
        if (response.ok) return { status: response.status, text: await textOf(response) };
        await response.body?.cancel();
        return { status: response.status, text: undefined };
      });
      if (text === undefined) return { verified: false, reason: `it responded with status ${status}`, atMs };
      const { payload, signer } = parseProof(text);
      if (signer !== peerId) return { verified: false, reason: 'another node responds at that URL', atMs };
      if (payload.nonce !== nonce) return { verified: false, reason: 'it signed another nonce', atMs };
      return { verified: true, reason: 'fetched and signed', atMs };
    } catch (error) {
      const cause = error instanceof TypeError && error.cause instanceof Error ? error.cause : error;
      return { verified: false, reason: `it could not be fetched (${describeError(cause)})`, atMs };
    }
  }

  async libp2p(
    host: Pick<P2pHost, 'connect' | 'isConnected'>,
    peerId: string,
    addresses: readonly string[],
    signal?: AbortSignal,
  ): Promise<PublicUrlReachability> {
    if (addresses.length === 0) return { ok: false, reason: 'it advertised no address to dial' };
    if (host.isConnected(peerId)) return { ok: true, reason: 'already connected' };
    try {
      await runWithTimeout(this.deps.clock, DIAL_MS, signal, (limit) => host.connect(peerId, addresses, limit));
      return { ok: true, reason: 'dialled back' };
    } catch (error) {
      // The host of a joining node serves no protocol.
      if (isDomainError(error, 'release/unstated')) return { ok: true, reason: 'dialled back' };
      return { ok: false, reason: describeError(error).slice(0, 500) };
    }
  }
}

/** Returns the reason why a URL is not allowed as a redirect target, without fetching it. */
export function findPublicUrlProblem(publicUrl: string, options: PublicUrlRules): string | undefined {
  let url: URL;
  try {
    url = new URL(publicUrl);
  } catch {
    return 'it is not a URL';
  }
  const isLocal = isLoopbackHost(url.hostname) || ['0.0.0.0', '[::]'].includes(url.hostname);
  if (isLocal && hasRemoteVisitors(options))
    return 'it is a loopback address, which browsers on other machines cannot reach';
  if (url.protocol === 'https:') return undefined;
  if (url.protocol !== 'http:') return 'it is neither https nor http';
  if (options.allowPlainHttp || isLoopbackHost(url.hostname)) return undefined;
  return 'it is plain http, which this network does not allow';
}

function hasRemoteVisitors({ publicUrl, listen }: PublicUrlRules): boolean {
  if (publicUrl) return !isLoopbackHost(new URL(publicUrl).hostname);
  return listen !== undefined && !isLoopbackHost(splitHostPort(listen).host);
}

function parseProof(text: string) {
  try {
    return verifySignedToken(extractToken(text), PUBLIC_URL_PROOF_TOKEN_KIND, publicUrlProofSchema);
  } catch {
    throw new Error("another server responds at that URL, without a node's signature");
  }
}

/** Extracts the token from a JSON response, which is either a string or an object with a `token` field. */
function extractToken(text: string): string {
  const value: unknown = JSON.parse(text);
  if (typeof value === 'string') return value;
  if (typeof value === 'object' && value !== null && 'token' in value && typeof value.token === 'string') {
    return value.token;
  }
  throw new Error('the response contains no token');
}

async function textOf(response: Response): Promise<string> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of response.body ?? []) {
    const part = chunk as Uint8Array;
    bytes += part.byteLength;
    if (bytes > RESPONSE_BYTES_MAX) throw new Error('the response is too long');
    chunks.push(part);
  }
  return Buffer.concat(chunks).toString('utf8');
}

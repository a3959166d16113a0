/** The member list: step 5 of docs/design/protocol/README.md. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import type { Connection } from '@libp2p/interface';
import { z } from 'zod';
import { callPeerMethod } from './frames.js';
import {
  type Credential,
  type Invitation,
  isTokenOfKind,
  type Revocation,
  readCredential,
  readRevocation,
} from './tokens.js';

const PAGES_MAX = 100;

const pageSchema = z.object({
  version: z.object({ digest: z.string(), members: z.int(), revocation: z.int() }),
  tokens: z.array(z.string()),
  next: z.string().optional(),
});

/** Computes the order-independent digest of a member list's tokens. */
export function hashMemberTokens(tokens: string[]): string {
  const hash = createHash('sha256');
  for (const token of [...tokens].sort()) hash.update(`${token}\n`);
  return hash.digest('hex');
}

/** The version of an empty member list. */
export const EMPTY_LIST_VERSION = { digest: hashMemberTokens([]), members: 0, revocation: 0 };

async function allPages(connection: Connection): Promise<z.infer<typeof pageSchema>> {
  const tokens: string[] = [];
  let after: string | undefined;
  for (let pages = 0; pages < PAGES_MAX; pages++) {
    const body = { version: EMPTY_LIST_VERSION, after };
    const page = pageSchema.parse(await callPeerMethod(connection, '/galaxy/members/1', { call: 'members', body }));
    tokens.push(...page.tokens);
    if (page.next === undefined) return { version: page.version, tokens };
    after = page.next;
  }
  throw new Error('The member list has too many pages.');
}

/** Fetches a peer's full member list, and verifies each token and the list's version. */
export async function fetchMembers(
  connection: Connection,
  invitation: Invitation,
): Promise<{ members: Credential[]; revoked: Revocation[] }> {
  const { version, tokens } = await allPages(connection);
  const members: Credential[] = [];
  const revoked: Revocation[] = [];
  for (const token of tokens) {
    if (isTokenOfKind(token, 'revocation')) revoked.push(await readRevocation(token, invitation));
    else members.push(await readCredential(token, invitation));
  }
  const revocation = Math.max(0, ...revoked.map(({ number }) => number));
  assert.deepEqual(version, { digest: hashMemberTokens(tokens), members: members.length, revocation });
  return { members, revoked };
}

/**
 * Checks the protocol's published test vectors. Other implementations rely on them, so UPDATE_DOCS never rewrites them.
 */
import assert from 'node:assert/strict';
import { blake3 } from '@noble/hashes/blake3.js';
import { describe, expect, it } from 'vitest';
import { chunkCount, computeBlobId, encodeBlobManifest } from '../../../protocol/blobs/manifest.js';
import { silentLogger as log } from '../../../protocol/runtime/logging/logger.js';
import { issueMemberCredential } from '../../../protocol/trust/credential.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { issueInvitation, parseInvitation } from '../../../protocol/trust/invitation.js';
import { NodeMembershipList } from '../../../protocol/trust/members.js';
import { BLOB_CHUNK_BYTES } from '../../../protocol/wire/limits.js';
import { BlobGetReply, BlobPiece, BlobRequest } from '../../../protocol/wire/messages/blob.pb.js';
import {
  type BlobStream,
  buildManifestFromContent,
  computeIdFromManifest,
  encodeChunkRequest,
  readBlob,
} from '../../conformance/second-client/blobs.js';
import { prefixWithLength } from '../../conformance/second-client/frames.js';
import { hashMemberTokens } from '../../conformance/second-client/members.js';
import { readCredential, readInvitation } from '../../conformance/second-client/tokens.js';
import { listProjectFiles, readDocSection, readProjectFile } from '../../fixtures/docs/markdown.js';
import { MemoryStore } from '../../support/memory-store.js';

const PAGE = 'docs/design/protocol/README.md';
const ISSUED_AT = 1_800_000_000_000;
const BLOBS = {
  empty: Buffer.alloc(0),
  small: Buffer.from('hello\n'),
  large: Buffer.alloc(2_097_153, Uint8Array.from(Array(251).keys())),
};

const coordinator = await NodeKey.fromSeed(Buffer.alloc(32, 1));
const member = await NodeKey.fromSeed(Buffer.alloc(32, 2));
const subject = { network: 'example', peerId: member.peerId, name: 'Reader', nodeNumber: 1, location: null };

function value(name: string): string {
  const found = new RegExp(`^${name} += (.+)$`, 'm').exec(readDocSection(PAGE, 'test values'))?.[1];
  assert(found !== undefined, `${PAGE} has no test value "${name}"`);
  return found;
}

const bytesOf = (name: string) => Buffer.from(value(name).replaceAll(' ', ''), 'hex');

/** Returns a stream that responds with the given bytes. Each frame must be at most 127 bytes long. */
function createResponseStream(bytes: Buffer): BlobStream {
  let at = 0;
  const readRaw = async (length: number) => {
    at += length;
    return bytes.subarray(at - length, at);
  };
  return { readRaw, read: async () => readRaw((await readRaw(1)).readUInt8()), write: async () => {} };
}

describe('the test values of docs/design/protocol/README.md', () => {
  it('have tokens that the product signs and the second client verifies', async () => {
    expect([coordinator.peerId, member.peerId]).toEqual([value('coordinator'), value('member')]);
    expect(issueInvitation(coordinator, parseInvitation(value('invitation')))).toBe(value('invitation'));
    expect(issueMemberCredential(coordinator, subject, ISSUED_AT).token).toBe(value('credential'));
    const credential = await readCredential(value('credential'), await readInvitation(value('invitation')));
    expect(credential.peerId).toBe(member.peerId);
  });

  it.each([
    ['empty list', []],
    ['list of one', [value('credential')]],
  ])('have the digest of the %s', async (name, tokens) => {
    const options = { network: 'example', coordinator: coordinator.peerId, namespace: 'members' };
    const list = new NodeMembershipList({ store: new MemoryStore(), log }, options);
    await list.merge(tokens);
    expect([list.version().digest, hashMemberTokens(tokens)]).toEqual([value(name), value(name)]);
  });

  it.each(Object.entries(BLOBS))('have the id of the %s blob', (name, bytes) => {
    const hashes = Array.from({ length: chunkCount(bytes.length) }, (_, chunk) =>
      blake3(bytes.subarray(chunk * BLOB_CHUNK_BYTES, (chunk + 1) * BLOB_CHUNK_BYTES)),
    );
    expect(computeBlobId(encodeBlobManifest(bytes.length, Buffer.concat(hashes)))).toBe(value(`${name} id`));
    expect(computeIdFromManifest(buildManifestFromContent(bytes))).toBe(value(`${name} id`));
  });

  it('have the wire bytes of a get request and its response', async () => {
    const id = value('small id');
    expect(prefixWithLength(BlobRequest.encode({ get: { id, manifest: true, start: 0, count: 2 } }))).toEqual(
      bytesOf('get request'),
    );
    expect(prefixWithLength(encodeChunkRequest(id, 0))).toEqual(bytesOf('get request'));
    const reply = prefixWithLength(BlobGetReply.encode({ size: 6, count: 1 }));
    const piece = prefixWithLength(BlobPiece.encode({ item: 0, chunk: 0 }));
    expect(Buffer.concat([reply, bytesOf('small manifest'), piece, BLOBS.small])).toEqual(bytesOf('get answer'));
    expect(await readBlob(createResponseStream(bytesOf('get answer')), id)).toEqual(BLOBS.small);
  });

  it('are documented with the field numbers of blob.proto', () => {
    const proto = readProjectFile('protocol/wire/messages/blob.proto')
      .replace(/\/\/.*| \[jstype.*\]/g, '')
      .replace(/\s+/g, ' ');
    const messages = readProjectFile(PAGE).match(/^message Blob.*$/gm) ?? [];
    expect(messages).toHaveLength(5);
    for (const message of messages) expect(proto).toContain(message);
  });
});

describe('the second client', () => {
  it('rejects the manifest of another blob, and a modified chunk', async () => {
    const response = bytesOf('get answer');
    await expect(readBlob(createResponseStream(response), value('large id'))).rejects.toThrow('another blob');
    await expect(
      readBlob(createResponseStream(response.fill(0, response.length - 1)), value('small id')),
    ).rejects.toThrow('wrong bytes');
  });

  it('rejects a credential that the coordinator did not sign', async () => {
    const invitation = await readInvitation(value('invitation'));
    const { token } = issueMemberCredential(member, subject, ISSUED_AT);
    await expect(readCredential(token, invitation)).rejects.toThrow("not the coordinator's");
    const renamed = [value('credential').split('.')[0], ...token.split('.').slice(1)].join('.');
    await expect(readCredential(renamed, invitation)).rejects.toThrow('signature');
  });

  it('imports nothing from the project', () => {
    for (const file of listProjectFiles('test/conformance/second-client', '.ts'))
      expect(readProjectFile(file), file).not.toContain('../');
  });
});

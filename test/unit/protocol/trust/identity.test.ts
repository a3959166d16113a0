import { chmod, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { generateKeyPair, privateKeyToProtobuf } from '@libp2p/crypto/keys';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  createNodeKey,
  getPublicKeyFromPeerId,
  isPeerId,
  loadNodeKey,
  loadOrCreateNodeKey,
  NodeKey,
  verifySignature,
} from '../../../../protocol/trust/identity.js';

let folder: string;
let file: string;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'galaxy-key-'));
  file = join(folder, 'node.key');
});

afterEach(() => rm(folder, { recursive: true, force: true }));

describe('the key of a node', () => {
  it('is created once, readable only by its owner, and can be loaded again', async () => {
    const created = await createNodeKey(file);
    expect((await stat(file)).mode & 0o777).toBe(0o600);
    expect((await loadNodeKey(file)).peerId).toBe(created.peerId);
    expect((await loadOrCreateNodeKey(file)).peerId).toBe(created.peerId);
    expect(await readdir(folder)).toEqual(['node.key']);
  });

  it('is never overwritten', async () => {
    const created = await createNodeKey(file);
    await expect(createNodeKey(file)).rejects.toMatchObject({ code: 'trust/key-exists', data: { file } });
    expect((await loadNodeKey(file)).peerId).toBe(created.peerId);
    expect(await readdir(folder)).toEqual(['node.key']);
  });

  it('is created by only one of two concurrent callers', async () => {
    const results = await Promise.allSettled([createNodeKey(file), createNodeKey(file)]);
    expect(results.filter((result) => result.status === 'fulfilled')).toHaveLength(1);
    expect(await readdir(folder)).toEqual(['node.key']);
  });

  it('is rejected, naming the file, when other users can access it', async () => {
    await createNodeKey(file);
    for (const mode of [0o640, 0o604, 0o644, 0o620]) {
      await chmod(file, mode);
      await expect(loadOrCreateNodeKey(file)).rejects.toMatchObject({ code: 'trust/key-exposed', data: { file } });
    }
  });

  it('is rejected and left unchanged when truncated, modified, empty, huge or of another type', async () => {
    await createNodeKey(file);
    const good = await readFile(file);
    const halves = Buffer.from(good);
    halves[halves.length - 1] = (halves[halves.length - 1] as number) ^ 1;
    const rsa = privateKeyToProtobuf(await generateKeyPair('secp256k1'));
    for (const bytes of [good.subarray(0, 20), halves, Buffer.alloc(0), Buffer.alloc(5000), rsa]) {
      await writeFile(file, bytes);
      await expect(loadOrCreateNodeKey(file)).rejects.toMatchObject({ code: 'trust/key-malformed', data: { file } });
      expect(await readFile(file)).toEqual(Buffer.from(bytes));
    }
  });

  it('gives a specific error when the file or its folder is missing', async () => {
    await expect(loadNodeKey(file)).rejects.toMatchObject({ code: 'trust/key-missing', data: { file } });
    const nowhere = join(folder, 'missing', 'node.key');
    await expect(createNodeKey(nowhere)).rejects.toMatchObject({ code: 'trust/key-unreadable' });
  });

  it('produces signatures that can be verified with the peer id alone', async () => {
    const [key, other] = [await NodeKey.generate(), await NodeKey.generate()];
    const signature = key.sign(Buffer.from('text'));
    expect(verifySignature(key.peerId, Buffer.from('text'), signature)).toBe(true);
    expect(verifySignature(key.peerId, Buffer.from('texT'), signature)).toBe(false);
    expect(verifySignature(other.peerId, Buffer.from('text'), signature)).toBe(false);
    expect(verifySignature('nobody', Buffer.from('text'), signature)).toBe(false);
  });

  it('has its public key embedded in the peer id, which has only one valid encoding', async () => {
    const key = await NodeKey.generate();
    expect(Buffer.from(getPublicKeyFromPeerId(key.peerId))).toEqual(Buffer.from(key.privateKey.publicKey.raw));
    for (const text of [
      '',
      'me',
      key.peerId.slice(0, -1),
      ` ${key.peerId}`,
      key.privateKey.publicKey.toCID().toString(),
    ]) {
      expect(isPeerId(text)).toBe(false);
    }
    expect(isPeerId(key.peerId)).toBe(true);
  });
});

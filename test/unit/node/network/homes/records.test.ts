import { describe, expect, it } from 'vitest';
import { SecretCipher } from '../../../../../node/accounts/auth/api-keys.js';
import { ApiKeyEncryptionKeys } from '../../../../../node/accounts/auth/key-ring.js';
import {
  type JoinedNetworkRecord,
  readJoinedNetworkRecord,
  writeJoinedNetworkRecord,
} from '../../../../../node/network/network-record.js';
import { seededRandom } from '../../../../fixtures/protocol/wire/fixture.js';
import { MemoryStore } from '../../../../support/memory-store.js';

const RECORD: JoinedNetworkRecord = {
  network: 'nordic',
  coordinator: 'c',
  addresses: ['/ip4/127.0.0.1/tcp/1'],
  networkUrl: 'http://127.0.0.1:1',
  networkKey: 'ab'.repeat(32),
  credential: 'x',
  nodeNumber: 7,
  name: 'Uppsala',
  location: null,
  joinedAt: 1,
};

describe('the network record', () => {
  it('is absent before joining, and is read back once written', async () => {
    const store = new MemoryStore();
    expect(await readJoinedNetworkRecord(store)).toBeUndefined();
    await writeJoinedNetworkRecord(store, RECORD);
    expect(await readJoinedNetworkRecord(store)).toEqual(RECORD);
  });

  it('is not mistaken for "no network" when it is damaged', async () => {
    const store = new MemoryStore();
    for (const value of ['{"network": 7}', 'no json']) {
      await store.commit([{ ns: 'network', key: 'record', value }]);
      await expect(readJoinedNetworkRecord(store)).rejects.toMatchObject({ code: 'network/damaged-record' });
    }
  });
});

describe('the keys that encrypt API keys', () => {
  const random = seededRandom(1);
  const sealer = (byte: number) => new SecretCipher(Buffer.alloc(32, byte), { random });

  it('decrypt secrets from before joining, and let other nodes decrypt only those from after joining', () => {
    const uppsala = new ApiKeyEncryptionKeys(sealer(1), { random });
    const before = uppsala.seal('key', 'account');
    uppsala.use('ab'.repeat(32));
    const after = uppsala.seal('key', 'account');
    expect(uppsala.open(before, 'account')).toBe('key');
    const freiburg = new ApiKeyEncryptionKeys(sealer(2), { random });
    freiburg.use('ab'.repeat(32));
    expect(freiburg.open(after, 'account')).toBe('key');
    expect(freiburg.open(before, 'account')).toBeUndefined();
    expect(freiburg.open(after, 'another account')).toBeUndefined();
  });
});

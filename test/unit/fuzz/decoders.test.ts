/**
 * Whatever a peer sends, its reader takes it or refuses it by a typed error: no other exception, no wait without end, and
 * nothing made that is much larger than what was sent. Long runs: `GALAXY_TEST_ROUNDS=5000`, other messages:
 * `GALAXY_TEST_SEED=2`. What these found stands, reduced, in found.test.ts.
 */
import { describe, expect, it } from 'vitest';
import { sources } from '../../fixtures/fuzz/calls.js';
import { changedBytes } from '../../fixtures/fuzz/chance.js';
import { DECODERS } from '../../fixtures/fuzz/decoders.js';
import { eachRound, shown } from '../../fixtures/fuzz/rounds.js';
import { verdictOf } from '../../fixtures/fuzz/verdict.js';

/** Exported functions that are called as if they read what others send, and read what this machine has. */
const OWN: Record<string, string> = {
  'protocol/blobs/blob-store.ts#openBlobStore': 'its own folder',
  'protocol/blobs/partial.ts#readProgress': 'its own folder',
  'protocol/blobs/read-ahead.ts#readAhead': 'its own blobs, for others',
  'protocol/blobs/recover.ts#readFully': 'its own files',
  'protocol/log/account-loader.ts#checkAccount': 'its own store',
  'protocol/log/draft-check.ts#checkDraft': 'what this process writes',
  'protocol/log/record-index-rows.ts#readOutlines': 'its own store',
  'protocol/log/store-account-log.ts#openAccountLog': 'its own store',
  'protocol/trust/identity.ts#openNodeKey': 'its own key',
  'coordinator/app/base.ts#openBase': 'its own store, and options of its operator',
  'coordinator/directory/account-rows.ts#parseAccount': 'a row of its own store',
  'coordinator/repository/bucket.ts#openBucket': 'options of its operator',
  'coordinator/members/location.ts#parseLocation': 'options of its operator',
  'coordinator/members/location.ts#parseLocationTable': 'options of its operator',
  'protocol/ops/backup/verify.ts#verify': 'files of its operator, each held against its hash',
  'coordinator/members/location.ts#openGeoDatabase': 'a file of its operator',
  'coordinator/members/location.ts#openLocator': 'options and a file of its operator',
};
/** Read by everything below: fuzzed with each of them. */
const WITHIN = [
  'protocol/log/namespaces.ts#parseSegmentKey',
  'protocol/trust/signed.ts#openToken',
  'protocol/wire/bulk.ts#readExactly',
  'protocol/wire/channel.ts#openChannel',
  'protocol/wire/rpc.ts#decode',
  'protocol/wire/rpc.ts#parse',
];

const READER = /^export (?:async )?function ((?:decode|parse|check|read|open|verify)(?:[A-Z]\w*)?)\(/gm;

it('each function that reads foreign bytes is fuzzed', () => {
  const covered = new Set(DECODERS.flatMap(({ covers }) => covers));
  const known = new Set([...covered, ...WITHIN, ...Object.keys(OWN)]);
  const missing: string[] = [];
  for (const { path, text } of sources()) {
    const isEdge = /^(protocol\/(?!runtime)|coordinator\/|node\/peers\/)/.test(path);
    const names = isEdge ? Array.from(text.matchAll(READER), ([, name]) => `${path}#${name}`) : [];
    missing.push(...names.filter((name) => !known.has(name)));
    // Tokens are opened in private functions as well.
    const opens = /\bopenToken\(/.test(text) && !path.endsWith('signed.ts');
    if (opens && ![...covered].some((name) => name.startsWith(path))) missing.push(path);
  }
  expect(missing, 'give each an entry in test/fixtures/fuzz/decoders.ts').toEqual([]);
});

describe('whatever is sent, it is taken or refused by a typed error', () => {
  it.each(DECODERS.map((decoder) => [decoder.covers[0] as string, decoder] as const))(
    'by %s',
    async (name, decoder) => {
      const verdicts = { taken: 0, refused: 0 };
      await eachRound(name, 1, async (chance, round) => {
        const valid = decoder.valid(chance);
        expect(await verdictOf(valid.length, () => decoder.decode(valid)), `valid: ${shown(valid)}`).toBe('taken');
        const isBlind = decoder.changed === undefined || round % 3 === 0;
        const message = isBlind ? changedBytes(valid, chance) : (decoder.changed?.(chance) ?? valid);
        verdicts[await verdictOf(message.length, () => decoder.decode(message))] += 1;
        return message;
      });
      // Else the changes are too wild, and nothing behind the first check is ever reached.
      expect(verdicts.refused).toBeGreaterThan(0);
    },
  );
});

describe('a large message costs its reader little time', () => {
  const LARGE_BYTES = 2 ** 20;

  it.each(DECODERS.map((decoder) => [decoder.covers[0] as string, decoder] as const))(
    'at %s',
    async (name, decoder) => {
      await eachRound(`large ${name}`, 0.02, async (chance) => {
        // A piece of a valid message, repeated in its place, makes a long text, number or list, or a deep one.
        const valid = decoder.valid(chance);
        const start = chance.below(valid.length + 1);
        const piece = valid.subarray(start, start + 1 + chance.below(16));
        const filling = Buffer.alloc(LARGE_BYTES - Math.min(LARGE_BYTES, valid.length), piece.length > 0 ? piece : '[');
        const message = Buffer.concat([valid.subarray(0, start), filling, valid.subarray(start)]);
        await verdictOf(message.length, () => decoder.decode(message));
      });
    },
  );

  it('or it fails, although it is refused in the end', async () => {
    const slow = () => {
      const before = process.cpuUsage();
      while (process.cpuUsage(before).user < 5000);
      return undefined;
    };
    await expect(verdictOf(1, slow, 1)).rejects.toThrow('of the processor');
  });
});

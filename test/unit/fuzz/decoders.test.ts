/**
 * Checks that each decoder either accepts a message or rejects it with a typed error. It must not throw anything else,
 * hang, or build a result much larger than the input. Set `GALAXY_TEST_ROUNDS=5000` for a long run, or
 * `GALAXY_TEST_SEED=2` for other messages. Minimised failures are in regressions.test.ts.
 */
import { describe, expect, it } from 'vitest';
import { readProductSources } from '../../fixtures/fuzz/calls.js';
import { decodeWithinLimits } from '../../fixtures/fuzz/decoder-invariants.js';
import { DECODER_FUZZ_TARGETS } from '../../fixtures/fuzz/decoders.js';
import { mutateBytes } from '../../fixtures/fuzz/mutation.js';
import { previewMessageBytes, runFuzzRounds } from '../../fixtures/fuzz/rounds.js';

/** Exported functions that are named like decoders but read only local data, each with what it reads. */
const LOCAL_READERS: Record<string, string> = {
  'protocol/blobs/blob-store.ts#openBlobStore': 'the data folder',
  'protocol/blobs/partial.ts#readSavedChunkBitmap': 'the data folder',
  'protocol/blobs/read-ahead.ts#readAhead': 'local blobs',
  'protocol/blobs/record-table.ts#parseBlobRecord': 'the data folder',
  'protocol/blobs/recover.ts#readFully': 'local files',
  'protocol/log/account-excerpt.ts#readAccountExcerpt': 'the local store',
  'protocol/log/record-index-rows.ts#readHistoryChangeTimes': 'the local store',
  'protocol/log/account-loader.ts#verifyAccountLog': 'the local store',
  'protocol/log/draft-check.ts#validateDraftEntry': 'entries from this process',
  'protocol/log/record-index-rows.ts#readRecordIndex': 'the local store',
  'protocol/log/store-account-log.ts#openAccountLog': 'the local store',
  'protocol/trust/identity.ts#loadOrCreateNodeKey': 'the local key file',
  'coordinator/app/base.ts#openCoordinatorSharedResources': 'the local store, and local options',
  'coordinator/directory/account-rows.ts#parseAccountDirectoryEntry': 'a row of the local store',
  'coordinator/repository/bucket.ts#openBucket': 'local options',
  'coordinator/repository/s3-credentials.ts#openS3Credentials': 'a local file',
  'coordinator/members/location.ts#parseLocation': 'local options',
  'coordinator/members/location.ts#parseLocationTable': 'local options',
  'protocol/ops/backup/verify.ts#verifyBackups': 'backup files, each verified by its hash',
  'coordinator/members/location.ts#openGeoDatabase': 'a local file',
  'coordinator/members/location.ts#openIpLocator': 'options and a local file',
  'protocol/blobs/blob-index.ts#parseBlobRecordRow': 'the local store',
  'protocol/blobs/integrity.ts#verifyBlobContent': 'local blobs',
  'protocol/blobs/location-file.ts#readBlobLocations': 'the data folder',
  'protocol/blobs/ownership/folder-place.ts#readFolderPlace': 'the data folder',
  'protocol/blobs/ownership/storage-claim.ts#parseStorageClaim': "a file in the program's own storage",
  'protocol/blobs/shared-folder.ts#readExternalBlobFolders': 'the data folder',
  'protocol/erasure/log-rows.ts#readEmailFromLog': 'the local store',
  'protocol/ops/backup/age.ts#decryptBytes': 'backup files',
  'protocol/ops/backup/owner-file.ts#readOwnerFile': 'backup files',
  'protocol/ops/backup/target-disk.ts#decodeMountField': "the system's table of mounts",
  'protocol/ops/backup/record.ts#readBackupStatus': 'the data folder',
  'protocol/ops/backup/record.ts#readBackupTargetPaths': 'the data folder',
  'protocol/ops/backup/record.ts#readFolderHistory': 'the data folder',
  'protocol/ops/backup/record.ts#readRecordedTargets': 'the data folder',
  'protocol/ops/backup/series.ts#readTargetContents': 'backup files',
  'protocol/ops/backup/target-disk.ts#readTargetPlace': "this machine's mounts",
  'protocol/ops/backup/rows.ts#decodeBackupRows': 'backup files and the local store',
  'protocol/ops/backup/running-source.ts#openOnlineBackupSource': 'the control socket',
  'protocol/ops/backup/tables.ts#readBlobsMissingFromBackup': 'backup files',
  'protocol/ops/backup/tables.ts#readSnapshotFileEntries': 'backup files',
  'protocol/ops/usage/files.ts#readUsageStatsFolderState': 'the data folder',
  'protocol/ops/usage/log-reader.ts#readNextUsageRows': 'the local store',
  'coordinator/directory/account-rows.ts#readDirectoryRow': 'the local store',
  'coordinator/drains/receipts.ts#checkInventoryCopies': 'items that are already decoded',
  'coordinator/members/location.ts#parseGeoDatabase': 'a local file',
  'coordinator/standby/survey.ts#readVotingMembers': 'the local store',
};
/** Functions that are fuzzed indirectly: a fuzz target calls them, or they only wrap a fuzzed decoder. */
const INDIRECTLY_FUZZED = [
  'node/peers/join.ts#checkOwnRevocation',
  'protocol/blobs/frames.ts#readBufferedChunkHeader',
  'protocol/log/namespaces.ts#parseSegmentKey',
  'protocol/trust/signed.ts#verifySignedToken',
  'protocol/wire/bulk.ts#readExactly',
  'protocol/wire/channel.ts#openChannel',
  'protocol/wire/rpc.ts#decodeJsonMessage',
  'protocol/wire/rpc.ts#validateWireMessage',
];

const READER =
  /^export (?:async )?function ((?:decode|parse|check|read|open|verify|validate|authenticate|decrypt)(?:[A-Z]\w*)?)\(/gm;

it('every decoder of untrusted input is fuzzed', () => {
  const covered = new Set(DECODER_FUZZ_TARGETS.flatMap(({ covers }) => covers));
  const known = new Set([...covered, ...INDIRECTLY_FUZZED, ...Object.keys(LOCAL_READERS)]);
  const missing: string[] = [];
  for (const { path, text } of readProductSources()) {
    const isEdge = /^(protocol\/(?!runtime)|coordinator\/|node\/peers\/)/.test(path);
    const names = isEdge ? Array.from(text.matchAll(READER), ([, name]) => `${path}#${name}`) : [];
    missing.push(...names.filter((name) => !known.has(name)));
    // Private functions also verify tokens, so require a fuzz target for every file that does.
    const opens = /\bverifySignedToken\(/.test(text) && !path.endsWith('signed.ts');
    if (opens && ![...covered].some((name) => name.startsWith(path))) missing.push(path);
  }
  expect(missing, 'give each an entry in test/fixtures/fuzz/decoders.ts').toEqual([]);
});

describe('any message is accepted, or rejected with a typed error,', () => {
  it.each(DECODER_FUZZ_TARGETS.map((decoder) => [decoder.covers[0] as string, decoder] as const))(
    'by %s',
    async (name, decoder) => {
      const outcomes = { taken: 0, refused: 0 };
      const decode = (message: Uint8Array) =>
        decodeWithinLimits(message.length, () => decoder.decode(message), undefined, decoder.usesThreads);
      await runFuzzRounds(name, 1, async (rng, round) => {
        const valid = decoder.valid(rng);
        expect(await decode(valid), `valid: ${previewMessageBytes(valid)}`).toBe('taken');
        const isBlind = decoder.changed === undefined || round % 3 === 0;
        const message = isBlind ? mutateBytes(valid, rng) : (decoder.changed?.(rng) ?? valid);
        outcomes[await decode(message)] += 1;
        return message;
      });
      // If nothing is rejected, the mutations do not exercise the decoder's checks.
      expect(outcomes.refused).toBeGreaterThan(0);
    },
  );
});

describe('decoding a large message', () => {
  const LARGE_BYTES = 2 ** 20;

  it.each(DECODER_FUZZ_TARGETS.map((decoder) => [decoder.covers[0] as string, decoder] as const))(
    'takes little CPU time in %s',
    async (name, decoder) => {
      await runFuzzRounds(`large ${name}`, 0.02, async (rng) => {
        // Repeating part of a valid message in place produces a long string, number or list, or deep nesting.
        const valid = decoder.valid(rng);
        const start = rng.below(valid.length + 1);
        const piece = valid.subarray(start, start + 1 + rng.below(16));
        const filling = Buffer.alloc(LARGE_BYTES - Math.min(LARGE_BYTES, valid.length), piece.length > 0 ? piece : '[');
        const message = Buffer.concat([valid.subarray(0, start), filling, valid.subarray(start)]);
        await decodeWithinLimits(message.length, () => decoder.decode(message));
      });
    },
  );

  it('fails the check when it is slow, even if the message is rejected', async () => {
    const slow = () => {
      const before = process.cpuUsage();
      while (process.cpuUsage(before).user < 5000);
      return undefined;
    };
    await expect(decodeWithinLimits(1, slow, 1)).rejects.toThrow('of CPU time');
  });
});

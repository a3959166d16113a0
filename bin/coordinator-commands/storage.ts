/** `galaxy-coordinator storage take-over`: makes a moved or restored data folder the owner of its bucket. */
import type { Command } from 'commander';
import { createBucketClaimSite } from '../../protocol/blobs/ownership/claim-sites.js';
import { StorageOwnership } from '../../protocol/blobs/ownership/storage-ownership.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import { addCommonFlags, type CommonCliFlags, printResult } from '../cli/options.js';
import { runInterruptible } from '../cli/run.js';
import { readCoordinatorOptions } from './source.js';

export function addCoordinatorStorageCommands(program: Command): void {
  const example = '\nExample:\n  $ galaxy-coordinator storage take-over\n';
  const storage = program
    .command('storage')
    .description("Manage the repository's bucket.")
    .addHelpText('after', example);
  addCommonFlags(storage.command('take-over'))
    .description('Let this data folder write to and delete from the bucket, in place of the one that it replaces.')
    .addHelpText('after', example)
    .action((flags: CommonCliFlags) =>
      runInterruptible((signal) => takeOverBucket(flags, signal), {
        json: flags.json ?? false,
        interrupted: 'Interrupted. Run the command again.',
      }),
    );
}

async function takeOverBucket(flags: CommonCliFlags, signal: AbortSignal): Promise<number> {
  const { folder, options } = readCoordinatorOptions(flags);
  const { path } = DataFolder.open(folder, 'coordinator');
  const { openBucket } = await import('../../coordinator/repository/bucket.js');
  const client = await openBucket(options, { clock: systemClock, environment: process.env });
  if (client === undefined) {
    printResult(flags, { bucket: null, needsRestart: false }, () => ['The repository has no bucket to take over.']);
    return 0;
  }
  const bucket = options['repository.s3.bucket'];
  const site = createBucketClaimSite(client, path, signal);
  await new StorageOwnership({ clock: systemClock, random: systemRandom }, site, path).takeOver(`The bucket ${bucket}`);
  const needsRestart = DataFolder.running(path) !== undefined;
  printResult(flags, { bucket, needsRestart }, () => [
    `${path} now owns the bucket ${bucket}.${needsRestart ? ' Restart the coordinator.' : ''}`,
  ]);
  return 0;
}

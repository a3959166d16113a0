/** The commands for benchmarks of moving and storing data. */

import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { type EarlierReleaseVersion, RELEASE_COMMITS } from '../../support/upgrade/built-release.js';
import { benchSecondHolderWait } from '../bench-confirm.js';
import { benchDownload } from '../bench-download.js';
import { benchExport } from '../bench-export.js';
import { benchIndex, type IndexBenchOptions } from '../bench-index.js';
import { benchIngest, type IngestBenchOptions } from '../bench-ingest.js';
import { benchReplicationInterference } from '../bench-interfere.js';
import { benchSmallFiles } from '../bench-small-files.js';
import { benchTransfer } from '../bench-transfer.js';
import { benchWan, WAN_BENCH_PARTS, type WanBenchOptions } from '../bench-wan.js';
import { ensureReleaseBundled } from '../bundled-release.js';
import { INGEST_FILE_KINDS } from '../ingest/files.js';
import { INGEST_TRANSPORTS } from '../ingest/send.js';
import { getBenchMachineInfo } from '../machine.js';
import { alignTableCells } from '../rows.js';
import {
  addBenchmark,
  type CommonOptions,
  interrupted,
  parseCount,
  parseCountUpTo,
  printReport,
  say,
} from './common.js';

/** Returns the package folder for a release's version, or for a path. */
function findRelease(release: string): string {
  return release in RELEASE_COMMITS ? ensureReleaseBundled(release as EarlierReleaseVersion) : resolve(release);
}

export function addDataBenchmarks(program: Command): void {
  addBenchmark(program, 'ingest')
    .description("Upload large files and collect a tool's large output; compare with a bare server, gzip and samtools.")
    .option('--mb <size>', 'size of each file; three times as much disk space is needed', parseCount, 1000)
    .addOption(
      new Option('--only <files...>', 'use only these files; fastq_gz includes the collection').choices(
        INGEST_FILE_KINDS,
      ),
    )
    .addOption(
      new Option('--via <transport>', 'TUS in 10 MB chunks or in one request, a multipart form, or a URL')
        .choices(INGEST_TRANSPORTS)
        .default('chunks'),
    )
    .option('--typed', 'declare the datatype instead of having it detected')
    .option('--no-floor', 'measure only the node')
    .option('--folder <path>', 'folder for the files; its disk affects the results')
    .addHelpText('after', '\nExample:\n  npm run bench -- ingest --mb 10000 --runs 1 --only fastq --no-floor')
    .action(async (options: CommonOptions & Omit<IngestBenchOptions, 'say' | 'signal'>): Promise<void> => {
      const machine = getBenchMachineInfo();
      const report = await benchIngest({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'ingest', machine, ...report }, options);
    });

  addBenchmark(program, 'index')
    .description("Wait for a BAM file's index after an upload and a change of datatype; compare with samtools.")
    .option(
      '--mb <sizes>',
      'sizes of the files, separated by commas',
      (text) => text.split(',').map(parseCount),
      [10, 100, 1000],
    )
    .option('--folder <path>', 'folder for the files; its disk affects the results')
    .addHelpText('after', '\nExample:\n  npm run bench -- index --mb 50,5000 --runs 1')
    .action(async (options: CommonOptions & Omit<IndexBenchOptions, 'say' | 'signal'>): Promise<void> => {
      const machine = getBenchMachineInfo();
      const report = await benchIndex({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'index', machine, ...report }, options);
    });

  addBenchmark(program, 'transfer')
    .description('Transfer large files and many small ones between two processes; compare with rsync and Syncthing.')
    .option('--only <cases...>', 'ours, rsync, syncthing, holders')
    .option('--against <release>', 'also run an earlier release: its version or built folder', findRelease)
    .option('--large-mib <size>', 'size of each large file', parseCount, 1024)
    .option('--small-files <count>', 'number of small files, 2 KiB each', parseCount, 5000)
    .option('--folder <path>', 'folder for the files; its disk affects the results')
    .addHelpText('after', '\nExample:\n  npm run bench -- transfer --only ours --runs 1')
    .action(
      async (
        options: CommonOptions & {
          only?: string[];
          against?: string;
          largeMib: number;
          smallFiles: number;
          folder?: string;
        },
      ): Promise<void> => {
        const machine = getBenchMachineInfo();
        const { runs, only, against, largeMib, smallFiles, folder } = options;
        printReport(
          {
            bench: 'transfer',
            machine,
            ...(await benchTransfer({
              runs,
              only,
              against,
              largeMib,
              smallFiles,
              folder,
              say,
              signal: interrupted.signal,
            })),
          },
          options,
        );
      },
    );

  addBenchmark(program, 'confirm')
    .description('Measure the write latency added by waiting for a second holder, at round-trip times of 0 and 150 ms.')
    .option('--writes <count>', 'writes of each client in one measurement', parseCount, 30)
    .addHelpText('after', '\nExample:\n  npm run bench -- confirm --runs 1')
    .action(async (options: CommonOptions & { writes: number }): Promise<void> => {
      const machine = getBenchMachineInfo();
      printReport(
        { bench: 'confirm', machine, rows: await benchSecondHolderWait({ ...options, signal: interrupted.signal }) },
        options,
      );
    });

  addBenchmark(program, 'interfere', { runs: 1 })
    .description('Measure API latency while a node replicates data and while it is idle.')
    .option('--large-mib <size>', 'size of the dataset that is copied', parseCount, 1024)
    .option('--requests <count>', 'requests per second', parseCount, 50)
    .option('--seconds <count>', 'how long to measure the API on the idle node', parseCount, 20)
    .addHelpText('after', '\nExample:\n  npm run bench -- interfere --large-mib 256 --seconds 10')
    .action(async (options: CommonOptions & { largeMib: number; requests: number; seconds: number }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchReplicationInterference({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'interfere', machine, rows }, options);
    });

  addBenchmark(program, 'download')
    .description('Measure the CPU time of a download through the coordinator; compare with a direct download.')
    .option('--large-mib <size>', 'size of the dataset', parseCount, 1024)
    .addHelpText('after', '\nExample:\n  npm run bench -- download --large-mib 256')
    .action(async (options: CommonOptions & { largeMib: number }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchDownload({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'download', machine, rows }, options);
    });

  addBenchmark(program, 'export')
    .description('Measure exports to a WebDAV server; compare with rclone copy. Needs rclone.')
    .option('--large-mib <size>', 'size of the larger dataset; the smaller has a quarter of it', parseCount, 1024)
    .addHelpText('after', '\nExample:\n  npm run bench -- export --large-mib 256')
    .action(async (options: CommonOptions & { largeMib: number }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchExport({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'export', machine, rows }, options);
    });

  addBenchmark(program, 'small-files')
    .description(
      'Measure importing and exporting small files by SFTP; compare with rclone copy. Needs rclone and sshd.',
    )
    .option('--files <count>', 'number of files', parseCountUpTo(5000), 500)
    .addHelpText('after', '\nExample:\n  npm run bench -- small-files --files 100')
    .action(async (options: CommonOptions & { files: number }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchSmallFiles({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'small-files', machine, rows }, options);
    });

  addBenchmark(program, 'wan')
    .description('Measure archives, downloads, uploads and replication over a high-latency link. Needs root.')
    .option('--round-trip-ms <time>', 'round-trip time of the link', parseCount, 150)
    .option('--files <count>', 'tiny files in the archive', parseCountUpTo(5000), 200)
    .option('--large-mib <size>', 'size of the large file', parseCountUpTo(2000), 256)
    .option('--text-megabits <rate>', "the link's rate in the part text", parseCount, 100)
    .option(
      '--against <release>',
      'also run the part text on an earlier release: its version or built folder',
      findRelease,
    )
    .option('--near-package <folder>', 'run the coordinator and the former home from another release')
    .addOption(new Option('--only <parts...>', 'run only these parts').choices(WAN_BENCH_PARTS))
    .addHelpText('after', '\nExample:\n  npm run bench -- wan --runs 1 --only archive')
    .action(async (options: CommonOptions & Omit<WanBenchOptions, 'signal'>): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchWan({ ...options, signal: interrupted.signal });
      const lines = alignTableCells(rows.map((row) => [`${row.case}: ${row.metric}`, String(row.value), row.unit]));
      printReport({ bench: 'wan', machine, rows, lines }, options);
    });
}

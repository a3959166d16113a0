/**
 * This folder implements the bundled tools that awk cannot, because they need Python's numbers, strings or random
 * sequence, or write binary formats (decision 065). This file is the entry point, run as the job's process:
 * `table-main.cjs COMMAND INPUT OUTPUT ARGUMENT...`.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import type { GeneRegion } from './gene-parts.js';
import { LineWriter } from './lines.js';

const STDOUT = 1;

/** Runs a command and returns its report for the user. Only its own code is loaded, which is most of a small job. */
async function run(command: string, input: string, out: LineWriter, args: string[]): Promise<string> {
  const [first = '', second = '', ...rest] = args;
  // The wrapper's <inputs> file holds the job's parameters, which the node has validated.
  const parameters = () => JSON.parse(readFileSync(first, 'utf8'));
  // Read the column types from a file: those of a wide table would not fit into one argument.
  const columnTypes = () => readFileSync(second, 'utf8').match(/[^,\s]+/g) ?? [];
  const lengths = async () => (await import('./wiggle.js')).readChromosomeLengths(first);
  const bigSettings = () => ({
    blockSize: Number(second),
    itemsPerSlot: Number(rest[0]),
    compresses: !rest.includes('-unc'),
    mayBeEmpty: rest.includes('-empty'),
  });
  switch (command) {
    case 'bed-to-fli':
      return (await import('./feature-index.js')).bedToFeatureIndex(input, out);
    case 'bed-to-gff':
      return (await import('./intervals.js')).bedToGff(input, out, first !== 'no-header');
    case 'bgzip':
      return (await import('./bgzf.js')).bgzip(input, out);
    case 'bigbed':
      return (await import('./bigbed.js')).writeBigBed(
        { sorted: input, ends: `${input}.ends` },
        out,
        await lengths(),
        bigSettings(),
      );
    case 'bigwig':
      return (await import('./bigwig.js')).writeBigWig(input, out, await lengths(), bigSettings());
    case 'check-bigbed':
      return (await import('./bigbed.js')).checkBigBedLines(input, out, await lengths());
    case 'check-chromosomes':
      return (await import('./wiggle.js')).checkChromosomes(input, await lengths());
    case 'clean-table':
      return (await import('./clean-table.js')).writeCleanTable(input, out, first === 'csv', second === 'aligned');
    case 'compute':
      return (await import('./compute.js')).runComputeColumnsTool(
        input,
        out,
        parameters(),
        columnTypes(),
        Number(rest[0]),
      );
    case 'convert':
      return (await import('./characters.js')).convertDelimiters(input, out, parameters());
    case 'digests':
      return (await import('./digests.js')).writeDigests(input, out, first.split(','));
    case 'fasta-to-2bit':
      return (await import('./two-bit.js')).fastaToTwoBit(input, out);
    case 'filter':
      return (await import('./filter.js')).runFilterTool(input, out, parameters(), columnTypes());
    case 'gene-parts':
      return (await import('./gene-parts.js')).writeGeneParts(input, out, first as GeneRegion);
    case 'gff-by-attribute':
      return (await import('./gff-selection.js')).selectByAttribute(input, out, first, second);
    case 'gff-by-column':
      return (await import('./gff-selection.js')).selectByColumn(input, out, parameters());
    case 'gff-by-condition':
      return (await import('./gff-condition.js')).filterByAttributes(input, out, parameters());
    case 'gff-by-count':
      return (await import('./gff-feature-count.js')).filterByFeatureCount(input, out, parameters());
    case 'gff-to-bed':
      return (await import('./gff-to-bed.js')).gffToBed(input, out);
    case 'group':
      return (await import('./group.js')).runTableGroupByTool(input, out, args);
    case 'interval-to-bed':
      return (await import('./intervals.js')).intervalToBed(input, out, first, second, rest.map(Number));
    case 'join':
      return (await import('./join.js')).runJoinTool([input, second], out, parameters(), rest.map(Number));
    case 'keyed':
      return (await import('./keys.js')).writeKeyedLines(input, out, Number(first));
    case 'parquet-to-csv':
      return (await import('./parquet.js')).parquetToCsv(input, out);
    case 'random':
      return (await import('./random-lines.js')).randomLines(input, out, Number(first), second);
    case 'sort':
      return (await import('./sort.js')).runSortTool(input, out, args);
    case 'summary':
      return (await import('./summary.js')).runSummaryStatisticsTool(input, out, parameters(), second === 'full');
    case 'trim':
      return (await import('./characters.js')).runTrimTool(input, out, parameters());
    case 'utf8':
      return (await import('./characters.js')).writeAsUtf8(input, out);
    case 'wiggle':
      return (await import('./wiggle.js')).wiggleToBedGraph(input, out, await lengths(), second === '-clip');
    case 'wiggle-to-interval':
      return (await import('./wiggle.js')).wiggleToIntervals(input, out);
    default:
      throw new Error(`There is no command "${command}".`);
  }
}

// An expression may raise an error on every line, and capturing the stacks would take most of the time.
Error.stackTraceLimit = 0;

async function main(): Promise<void> {
  const [command = '', input = '', output = '', ...args] = process.argv.slice(2);
  const out = new LineWriter(output);
  const report = await run(command, input, out, args);
  out.close();
  // `process.stdout` would load Node's modules for streams and sockets.
  if (report !== '') writeFileSync(STDOUT, `${report}\n`);
}

main().catch((error: unknown) => {
  process.stderr.write(`${error instanceof Error ? error.message : error}\n`);
  process.exitCode = 1;
});

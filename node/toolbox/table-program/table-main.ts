/**
 * This folder implements the bundled tools that awk cannot, because they need Python's numbers, strings or random
 * sequence, or write binary formats (decision 065). This file is the entry point, run as the job's process:
 * `table-main.js COMMAND INPUT OUTPUT ARGUMENT...`.
 */

import { readFileSync } from 'node:fs';
import { bgzip } from './bgzf.js';
import { checkBigBedLines, writeBigBed } from './bigbed.js';
import { writeBigWig } from './bigwig.js';
import { convertDelimiters, runTrimTool } from './characters.js';
import { runComputeColumnsTool } from './compute.js';
import { writeDigests } from './digests.js';
import { bedToFeatureIndex } from './feature-index.js';
import { runFilterTool } from './filter.js';
import { type GeneRegion, writeGeneParts } from './gene-parts.js';
import { filterByAttributes } from './gff-condition.js';
import { filterByFeatureCount } from './gff-feature-count.js';
import { selectByAttribute, selectByColumn } from './gff-selection.js';
import { runTableGroupByTool } from './group.js';
import { bedToGff, gffToBed, intervalToBed } from './intervals.js';
import { runJoinTool } from './join.js';
import { LineWriter } from './lines.js';
import { randomLines } from './random-lines.js';
import { runSortTool } from './sort.js';
import { runSummaryStatisticsTool } from './summary.js';
import { fastaToTwoBit } from './two-bit.js';
import {
  checkChromosomes,
  readChromosomeLengths,
  runWiggleToIntervalTool,
  wiggleToBedGraph,
  wiggleToIntervals,
} from './wiggle.js';

/** Runs a command and returns its report for the user. */
async function run(command: string, input: string, out: LineWriter, args: string[]): Promise<string> {
  const [first = '', second = '', ...rest] = args;
  // The wrapper's <inputs> file holds the job's parameters, which the node has validated.
  const parameters = () => JSON.parse(readFileSync(first, 'utf8'));
  // Read the column types from a file: those of a wide table would not fit into one argument.
  const columnTypes = () => readFileSync(second, 'utf8').match(/[^,\s]+/g) ?? [];
  const bigSettings = () => ({
    blockSize: Number(second),
    itemsPerSlot: Number(rest[0]),
    compresses: !rest.includes('-unc'),
    mayBeEmpty: rest.includes('-empty'),
  });
  switch (command) {
    case 'bed-to-fli':
      return bedToFeatureIndex(input, out);
    case 'bed-to-gff':
      return bedToGff(input, out, first !== 'no-header');
    case 'bgzip':
      return bgzip(input, out);
    case 'bigbed':
      return writeBigBed({ sorted: input, ends: `${input}.ends` }, out, readChromosomeLengths(first), bigSettings());
    case 'bigwig':
      return writeBigWig(input, out, readChromosomeLengths(first), bigSettings());
    case 'check-bigbed':
      return checkBigBedLines(input, out, readChromosomeLengths(first));
    case 'check-chromosomes':
      return checkChromosomes(input, readChromosomeLengths(first));
    case 'compute':
      return runComputeColumnsTool(input, out, parameters(), columnTypes());
    case 'convert':
      return convertDelimiters(input, out, parameters());
    case 'digests':
      return writeDigests(input, out, first.split(','));
    case 'fasta-to-2bit':
      return fastaToTwoBit(input, out);
    case 'filter':
      return runFilterTool(input, out, parameters(), columnTypes());
    case 'gene-parts':
      return writeGeneParts(input, out, first as GeneRegion);
    case 'gff-by-attribute':
      return selectByAttribute(input, out, first, second);
    case 'gff-by-column':
      return selectByColumn(input, out, parameters());
    case 'gff-by-condition':
      return filterByAttributes(input, out, parameters());
    case 'gff-by-count':
      return filterByFeatureCount(input, out, parameters());
    case 'gff-to-bed':
      return gffToBed(input, out);
    case 'group':
      return runTableGroupByTool(input, out, args);
    case 'interval-to-bed':
      return intervalToBed(input, out, first, second, rest.map(Number));
    case 'join':
      return runJoinTool([input, second], out, parameters(), rest.map(Number));
    case 'parquet-to-csv':
      // The Parquet library is loaded on demand, so that the other commands start faster.
      return (await import('./parquet.js')).parquetToCsv(input, out);
    case 'random':
      return randomLines(input, out, Number(first), second);
    case 'sort':
      return runSortTool(input, out, args);
    case 'summary':
      return runSummaryStatisticsTool(input, out, parameters(), second === 'full');
    case 'trim':
      return runTrimTool(input, out, parameters());
    case 'wiggle':
      return wiggleToBedGraph(input, out, readChromosomeLengths(first), second === '-clip');
    case 'wiggle-to-interval':
      return wiggleToIntervals(input, out);
    case 'wiggle-to-interval-tool':
      return runWiggleToIntervalTool(input, out);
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
  if (report !== '') process.stdout.write(`${report}\n`);
}

main().catch((error: unknown) => {
  process.stderr.write(`${error instanceof Error ? error.message : error}\n`);
  process.exitCode = 1;
});

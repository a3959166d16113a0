/**
 * Rules that deliberately override Galaxy's datatype detection, each with its reason. A rule runs just before the one
 * named in `ahead`, or last if there is none.
 */
import { isDelimitedTable } from '../table-dialect.js';
import { isSamHeader } from './alignments.js';
import { isTar } from './archives.js';
import { isHtmlPage } from './documents.js';
import {
  isIntervalsWithTitleLine,
  isSpaceSeparatedIntervals,
  isUntidyBed,
  isUntidyInterval,
  isWiggleWithoutTrackLine,
} from './genome.js';
import { isSvg } from './markup.js';
import type { SniffRule } from './order.js';
import { isFastqWithSangerOnlyScores, isIupacFastq, isLooseFasta } from './sequences.js';
import { isCsvOfNumbers, isNumberList } from './tables.js';

interface SniffOverride {
  rule: SniffRule;
  ahead?: string;
  /** The datatype that Galaxy itself detects for the files that this override matches. */
  galaxy: string;
  reason: string;
}

export const SNIFF_OVERRIDES: readonly SniffOverride[] = [
  {
    rule: ['wig', 'text', isWiggleWithoutTrackLine],
    ahead: 'mothur.map',
    galaxy: 'txt, or gro',
    reason: 'Converters to and from BigWig leave the track line out.',
  },
  {
    rule: ['txt', 'text', isNumberList],
    ahead: 'mothur.map',
    galaxy: 'mothur.map, mothur.lower.dist, gro or xyz',
    reason: 'A list of ids or counts, one per line, is not in those formats, and their tools fail on it.',
  },
  {
    rule: ['txt', 'text', isSpaceSeparatedIntervals],
    ahead: 'gg',
    galaxy: 'gg',
    reason: 'Space-separated BED is not a genome graph. As plain text, it gets a warning that explains the fix.',
  },
  {
    rule: ['tabular', 'text', isIntervalsWithTitleLine],
    ahead: 'gg',
    galaxy: 'gg',
    reason: 'Rows with a start and an end are intervals, even below a title line.',
  },
  {
    rule: ['csv', 'text', isCsvOfNumbers],
    galaxy: 'txt',
    reason: 'A table of numbers is still CSV if it has one odd field, such as a unit below the header.',
  },
  {
    rule: ['fastqsanger', 'text', isFastqWithSangerOnlyScores, 'gz bz2'],
    ahead: 'fastq',
    galaxy: 'fastq',
    reason: 'Scores above 72, as in HiFi reads, can only be Sanger, and aligners reject reads of unknown encoding.',
  },
  {
    rule: ['fastqsanger', 'text', isIupacFastq, 'gz bz2'],
    galaxy: 'txt',
    reason: 'RNA reads have U instead of T, and uncertain bases use ambiguity codes.',
  },
  {
    rule: ['fasta', 'text', isLooseFasta, 'gz bz2'],
    galaxy: 'txt',
    reason: 'Programs that read FASTA skip blank lines.',
  },
  {
    rule: ['svg', 'text', isSvg],
    ahead: 'dzi',
    galaxy: 'xml, or dzi when there is an image in it',
    reason: 'An SVG file should be displayed as an image.',
  },
  {
    rule: ['html', 'text', isHtmlPage],
    ahead: 'xml',
    galaxy: 'txt or xml',
    reason: 'A file is HTML even if its first tag has attributes.',
  },
  {
    rule: ['bed', 'text', isUntidyBed],
    ahead: 'customtrack',
    galaxy: 'tabular, interval or customtrack',
    reason:
      'Track and browser lines are part of the BED format, and blank rows, quotes or 1e+05 do not change the data.',
  },
  {
    rule: ['interval', 'text', isUntidyInterval],
    ahead: 'customtrack',
    galaxy: 'tabular, txt or customtrack',
    reason: 'Peak files have track lines too, and are saved in the same ways as BED.',
  },
  {
    rule: ['csv', 'text', ({ text, truncated }) => isDelimitedTable(text, truncated)],
    galaxy: 'txt',
    reason: 'Spreadsheets also separate columns with semicolons, R with spaces, and a table of text has a header too.',
  },
  {
    rule: ['tar', 'any', isTar],
    galaxy: 'binary',
    reason: 'A generic tar file should be usable by tools that accept archives.',
  },
  {
    rule: ['sam', 'text', isSamHeader],
    ahead: 'csv',
    galaxy: 'tabular or txt',
    reason: 'A header without reads is valid SAM: a sequence dictionary, or aligner output when nothing aligned.',
  },
];

/**
 * Where Galaxy's rules of types do plainly worse by a file than can be done: the type that it gets here, and why. These
 * rules are tried just ahead of the one that is named, or after all when none is.
 */
import { isSamHeader } from './alignments.js';
import { isTar } from './archives.js';
import { isHtmlPage } from './documents.js';
import { isBareWiggle, isBedWithTracks, isSpacedIntervals, isTitledIntervals } from './genome.js';
import { isSvg } from './markup.js';
import type { Rule } from './order.js';
import { isHighQualityFastq, isLetterFastq, isLooseFasta } from './sequences.js';
import { isCsvOfNumbers, isNumberList } from './tables.js';

interface OwnRule {
  rule: Rule;
  ahead?: string;
  /** What Galaxy says. */
  galaxy: string;
  reason: string;
}

export const OURS: readonly OwnRule[] = [
  {
    rule: ['wig', 'text', isBareWiggle],
    ahead: 'mothur.map',
    galaxy: 'txt, or gro',
    reason: 'Converters to and from BigWig leave the track line out.',
  },
  {
    rule: ['txt', 'text', isNumberList],
    ahead: 'mothur.map',
    galaxy: 'mothur.map, mothur.lower.dist, gro or xyz',
    reason: 'Ids or counts, one a line, are a list: those formats say more than that, and tools for them fail on it.',
  },
  {
    rule: ['txt', 'text', isSpacedIntervals],
    ahead: 'gg',
    galaxy: 'gg',
    reason: 'A BED with blanks between its columns is no graph of a genome; as a text its user is told what to do.',
  },
  {
    rule: ['tabular', 'text', isTitledIntervals],
    ahead: 'gg',
    galaxy: 'gg',
    reason: 'Two numbers that are a start and an end are places, whatever title stands above them.',
  },
  {
    rule: ['csv', 'text', isCsvOfNumbers],
    galaxy: 'txt',
    reason: 'One odd field, as a unit below its column, makes no other file of a table with columns of numbers.',
  },
  {
    rule: ['fastqsanger', 'text', isHighQualityFastq, 'gz bz2'],
    ahead: 'fastq',
    galaxy: 'fastq',
    reason: 'Scores above 72, as HiFi reads have them, can only be Sanger; aligners take no reads of unknown encoding.',
  },
  {
    rule: ['fastqsanger', 'text', isLetterFastq, 'gz bz2'],
    galaxy: 'txt',
    reason: 'Reads of RNA have U for T, and uncertain bases have letters of their own.',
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
    reason: 'A drawing is shown as one.',
  },
  {
    rule: ['html', 'text', isHtmlPage],
    ahead: 'xml',
    galaxy: 'txt or xml',
    reason: 'A page whose first tag has attributes is a page.',
  },
  {
    rule: ['bed', 'text', isBedWithTracks],
    ahead: 'gtf',
    galaxy: 'tabular',
    reason: 'Lines for the genome browser above the intervals belong to BED; tools for BED take them.',
  },
  {
    rule: ['tar', 'any', isTar],
    galaxy: 'binary',
    reason: 'An archive of no special kind can be unpacked by tools that take archives.',
  },
  {
    rule: ['sam', 'text', isSamHeader],
    ahead: 'csv',
    galaxy: 'tabular or txt',
    reason: 'A header without reads is what a sequence dictionary is, and what an aligner writes when nothing aligned.',
  },
];

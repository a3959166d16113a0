/** Gene BED To Exon/Intron/Codon BED (`gene2exon1`): writes a line for each part of a twelve-column BED line. */
import { parseSavedPosition } from '../../formats/datatypes/interval-cells.js';
import { createLineError, eachInterval, type IntervalLine, parseBlocks, type Span } from './interval-lines.js';
import type { LineWriter } from './lines.js';

export type GeneRegion = 'transcribed' | 'coding' | 'utr5' | 'utr3' | 'intron' | 'codon';

interface Gene {
  chrom: string;
  name: string;
  strand: string;
  transcribed: Span;
  coding: Span;
  exons: Span[];
}

const CODON_BASES = 3;

export function writeGeneParts(input: string, out: LineWriter, region: GeneRegion): string {
  const genes = eachInterval(input, (line) => {
    const gene = parseGene(line);
    const label = gene.strand === '' ? '' : `\t${gene.name}\t0\t${gene.strand}`;
    for (const [start, end] of listParts(gene, region)) out.write(`${gene.chrom}\t${start}\t${end}${label}`);
  });
  return `Region: ${region}; ${genes} ${genes === 1 ? 'gene' : 'genes'} read.`;
}

function parseGene(line: IntervalLine): Gene {
  const [chrom = '', , , name = '', , strand = '', codingStart, codingEnd] = line.cells;
  const coding: Span = [parseSavedPosition(codingStart), parseSavedPosition(codingEnd)];
  const exons = parseBlocks(line);
  if (!exons?.length || coding.some(Number.isNaN)) {
    throw createLineError(
      line,
      'A gene needs the 12 columns of BED, with its coding region in columns 7 and 8 and its exons in columns 10 to 12.',
    );
  }
  return { chrom, name, strand: strand.replaceAll(' ', '_'), transcribed: [line.start, line.end], coding, exons };
}

function listParts(gene: Gene, region: GeneRegion): Iterable<Span> {
  const { transcribed, coding, exons } = gene;
  switch (region) {
    case 'transcribed':
    case 'coding':
      return clipSpans(exons, gene[region]);
    case 'utr5':
    case 'utr3': {
      const isOnLeft = (region === 'utr5') !== (gene.strand === '-');
      return clipSpans(exons, isOnLeft ? [transcribed[0], coding[0]] : [coding[1], transcribed[1]]);
    }
    case 'intron':
      return exons.slice(1).map(([start], at): Span => [(exons[at] as Span)[1], start]);
    case 'codon':
      return listCodons(gene);
  }
}

function clipSpans(spans: Span[], [from, to]: Span): Span[] {
  return spans
    .map(([start, end]): Span => [Math.max(start, from), Math.min(end, to)])
    .filter(([start, end]) => start < end);
}

/** Yields the codons that lie within one exon. The reading frame starts at the 5' end and skips the introns. */
function* listCodons({ exons, coding, strand }: Gene): Generator<Span> {
  const parts = clipSpans(exons, coding);
  const length = parts.reduce((sum, [start, end]) => sum + end - start, 0);
  // The number of bases before the next codon. On the minus strand, an incomplete last codon is on the left.
  let skipped = strand === '-' ? length % CODON_BASES : 0;
  for (const [start, end] of parts) {
    let at = start + skipped;
    for (; at < end; at += CODON_BASES) if (at + CODON_BASES <= end) yield [at, at + CODON_BASES];
    skipped = at - end;
  }
}

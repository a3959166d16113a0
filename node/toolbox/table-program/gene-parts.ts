/** Gene BED To Exon/Intron/Codon BED (`gene2exon1`): writes a line for each part of a twelve-column BED line. */
import { isDataLine, parsePosition } from './intervals.js';
import { eachLine, type LineWriter, prependNotes, TableToolFailedLineCounter } from './lines.js';

export type GeneRegion = 'transcribed' | 'coding' | 'utr5' | 'utr3' | 'intron' | 'codon';
type Span = [start: number, end: number];

interface Gene {
  chrom: string;
  name: string;
  strand: string;
  transcribed: Span;
  coding: Span;
  exons: Span[];
}

const BED12_COLUMNS = 12;
const CODON_BASES = 3;

export function writeGeneParts(input: string, out: LineWriter, region: GeneRegion): string {
  const invalid = new TableToolFailedLineCounter();
  let genes = 0;
  let shifted = 0;
  eachLine(input, (line, number) => {
    if (line === '' || line[0] === '#') return;
    const cells = line.split('\t');
    const gene = parseGene(cells);
    if (gene === undefined) {
      const reason = cells.length < BED12_COLUMNS ? 'it has fewer than 12 columns' : 'a position is no whole number';
      if (isDataLine(line)) invalid.add(number, line, reason);
      return;
    }
    genes += 1;
    if (region === 'codon' && !hasSingleFrame(gene)) shifted += 1;
    const label = gene.strand === '' ? '' : `\t${gene.name}\t0\t${gene.strand}`;
    for (const [start, end] of listParts(gene, region)) out.write(`${gene.chrom}\t${start}\t${end}${label}`);
  });
  const notes = [];
  if (genes === 0 && invalid.count > 0) notes.push('The result is empty, because the tool needs BED with 12 columns.');
  if (shifted > 0) {
    notes.push(
      `In ${shifted} gene(s), some triplets are not in the reading frame. As in Galaxy, they are counted along the chromosome, including introns.`,
    );
  }
  return prependNotes(notes, `Region: ${region}; ${genes} ${genes === 1 ? 'gene' : 'genes'} read.${invalid.report()}`);
}

function parseGene(cells: string[]): Gene | undefined {
  if (cells.length < BED12_COLUMNS) return undefined;
  const [chrom = '', , , name = '', , strand = ''] = cells;
  const transcribed: Span = [parsePosition(cells[1]), parsePosition(cells[2])];
  const coding: Span = [parsePosition(cells[6]), parsePosition(cells[7])];
  const [sizes, offsets] = [parsePositionList(cells[10]), parsePositionList(cells[11])];
  if ([transcribed, coding, sizes, offsets].some((numbers) => numbers.some(Number.isNaN))) return undefined;
  // As in Galaxy, the first exon without a size still ends the intron before it.
  const exons = offsets.map((offset, at): Span => {
    const start = transcribed[0] + offset;
    return [start, start + (sizes[at] ?? 0)];
  });
  return {
    chrom,
    name,
    strand: strand.replaceAll(' ', '_'),
    transcribed,
    coding,
    exons: exons.slice(0, sizes.length + 1),
  };
}

function parsePositionList(cell = ''): number[] {
  const items = cell.split(',');
  while (items.length > 1 && items.at(-1) === '') items.pop();
  return items.map((item) => parsePosition(item));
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
      return listTriplets(gene);
  }
}

function clipSpans(spans: Span[], [from, to]: Span): Span[] {
  return spans
    .map(([start, end]): Span => [Math.max(start, from), Math.min(end, to)])
    .filter(([start, end]) => start < end);
}

/** Yields the triplets that lie within one exon, at multiples of three bases from the coding region's left end. */
function* listTriplets({ exons, coding }: Gene): Generator<Span> {
  for (const [start, end] of clipSpans(exons, coding)) {
    const first = coding[0] + Math.ceil((start - coding[0]) / CODON_BASES) * CODON_BASES;
    for (let at = first; at + CODON_BASES <= end; at += CODON_BASES) yield [at, at + CODON_BASES];
  }
}

/** Whether the triplets are the gene's codons, which an intron or an incomplete codon at the left end can prevent. */
function hasSingleFrame({ exons, coding, strand }: Gene): boolean {
  let bases = 0;
  for (const [start, end] of clipSpans(exons, coding)) {
    if ((start - coding[0] - bases) % CODON_BASES !== 0) return false;
    bases += end - start;
  }
  return strand !== '-' || bases % CODON_BASES === 0;
}

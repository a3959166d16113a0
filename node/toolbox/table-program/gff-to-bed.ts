/** GFF-to-BED (`gff2bed1`): writes a line for each transcript, and for each feature that belongs to none. */
import { parseSavedPosition } from '../../formats/datatypes/interval-cells.js';
import { parseGffAttributes } from './gff-attributes.js';
import { createLineError, detach, eachFeature, type RecordLine, type Span } from './interval-lines.js';
import { describeConvertedLines } from './intervals.js';
import type { LineWriter } from './lines.js';

interface Feature {
  chrom: string;
  type: string;
  strand: string;
  span: Span;
  /** The `transcript_id`, or '' if there is none. */
  transcript: string;
}

/** The lines of a transcript that become its blocks: those of the highest rank. */
interface Transcript {
  rank: number;
  spans: Span[];
  coding?: Span;
}

/** A `transcript` line spans the introns too, and coding regions and UTRs repeat the exons. */
const rankType = (type: string) => (type === 'exon' ? 2 : /^(?:transcript|mRNA|gene)$/.test(type) ? 0 : 1);
const getTranscriptKey = ({ chrom, strand, transcript }: Feature) => `${chrom}\t${strand}\t${transcript}`;

export function gffToBed(input: string, out: LineWriter): string {
  // The file is read twice, because one that is sorted by position interleaves the lines of its transcripts.
  const transcripts = collectTranscripts(input);
  const count = eachFeature(input, (line) => {
    const feature = parseFeature(line);
    if (feature.transcript === '') return out.write(formatBedRow(feature, [feature.span]));
    const key = getTranscriptKey(feature);
    const { spans, coding } = transcripts.get(key) ?? {};
    if (spans) out.write(formatBedRow(feature, mergeOverlaps(spans), coding));
    transcripts.delete(key);
  });
  return describeConvertedLines(count);
}

function collectTranscripts(input: string): Map<string, Transcript> {
  const transcripts = new Map<string, Transcript>();
  eachFeature(input, (line) => {
    const feature = parseFeature(line);
    if (feature.transcript === '') return;
    const { type, span } = feature;
    const [key, rank] = [getTranscriptKey(feature), rankType(type)];
    const transcript = transcripts.get(key) ?? { rank, spans: [] };
    if (!transcripts.has(key)) transcripts.set(detach(key), transcript);
    if (rank > transcript.rank) Object.assign(transcript, { rank, spans: [] });
    if (rank === transcript.rank) transcript.spans.push(span);
    if (type !== 'CDS' && type !== 'stop_codon') return;
    const [start, end] = transcript.coding ?? span;
    transcript.coding = [Math.min(start, span[0]), Math.max(end, span[1])];
  });
  return transcripts;
}

function parseFeature(line: RecordLine): Feature {
  const [chrom = '', , type = '', start, end, , strand = '', , attributes = ''] = line.cells;
  const span: Span = [parseSavedPosition(start) - 1, parseSavedPosition(end)];
  if (span.some(Number.isNaN))
    throw createLineError(line, 'Columns 4 and 5 need whole numbers. Correct or remove the line.');
  const transcript = parseGffAttributes(attributes).get('transcript_id') ?? '';
  return { chrom, type, span, transcript, strand: /^[-+]$/.test(strand) ? strand : '.' };
}

/** BED's blocks must ascend and must not overlap. */
function mergeOverlaps(spans: readonly Span[]): Span[] {
  const blocks: Span[] = [];
  for (const [start, end] of spans.toSorted(([a], [b]) => a - b)) {
    const last = blocks.at(-1);
    if (last && start < last[1]) last[1] = Math.max(last[1], end);
    else blocks.push([start, end]);
  }
  return blocks;
}

function formatBedRow({ chrom, type, strand, transcript }: Feature, blocks: readonly Span[], coding?: Span): string {
  const [start, end] = [(blocks[0] as Span)[0], (blocks.at(-1) as Span)[1]];
  const row = [chrom, start, end, transcript || type.replaceAll(' ', '_'), 0, strand];
  const [thickStart, thickEnd] = coding ?? [start, end];
  if (blocks.length === 1 && thickStart === start && thickEnd === end) return row.join('\t');
  const sizes = blocks.map(([from, to]) => to - from);
  const offsets = blocks.map(([from]) => from - start);
  return [...row, thickStart, thickEnd, 0, blocks.length, sizes.join(), offsets.join()].join('\t');
}

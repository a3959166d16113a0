/**
 * Reads sequences from the genomes in the `fasta_indexes` data table. Its last column is a FASTA file with a samtools
 * index (`.fai`) next to it.
 */
import { open, readFile } from 'node:fs/promises';
import type { DataTables } from './data-tables.js';

/** Maximum number of bases that one call reads into memory. */
export const GENOME_REGION_BASES_MAX = 10_000_000;

/** Returns the path of a genome's FASTA file, or undefined if the genome is not installed. */
export function findGenomeFasta(tables: Pick<DataTables, 'table'>, genome: string): string | undefined {
  const row = tables.table('fasta_indexes')?.rows.findLast((one) => one.includes(genome));
  return row?.at(-1) || undefined;
}

export function readFastaIndex(fasta: string): Promise<string> {
  return readFile(`${fasta}.fai`, 'utf8');
}

/** Reads the bases in the zero-based, half-open range [low, high). Undefined if the sequence does not exist. */
export async function readSequence(
  fasta: string,
  chrom: string,
  { low, high }: { low: number; high: number },
): Promise<string | undefined> {
  const lines = (await readFastaIndex(fasta)).split('\n').map((line) => line.split('\t'));
  const [, ...numbers] = lines.find(([name]) => name === chrom) ?? [];
  const [length = 0, offset = 0, bases = 0, width = 0] = numbers.map(Number);
  if (bases <= 0 || width < bases) return undefined;
  const byteOffset = (base: number) => offset + Math.floor(base / bases) * width + (base % bases);
  const end = Math.min(high, length, low + GENOME_REGION_BASES_MAX);
  if (end <= low) return '';
  const file = await open(fasta);
  try {
    const bytes = Buffer.alloc(byteOffset(end - 1) + 1 - byteOffset(low));
    const { bytesRead } = await file.read(bytes, 0, bytes.length, byteOffset(low));
    return bytes.toString('latin1', 0, bytesRead).replace(/\s/g, '');
  } finally {
    await file.close();
  }
}

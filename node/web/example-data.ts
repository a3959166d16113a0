/**
 * Simulates the table of the home page's example: normalised read counts of E. coli genes at 30 °C and after a heat
 * shock. The genes are real, but their levels and changes are invented. Pure, so every node serves the same table.
 */
import { hash } from 'node:crypto';

const REPLICATES = [1, 2, 3];
/** A replicate differs from its gene's level by at most this share. */
const SCATTER = 0.2;

/** Each gene has its mean count at 30 °C, and the factor by which the heat shock changes that. */
const GENES_BY_ROLE: Record<string, Record<string, [level: number, factor: number]>> = {
  'Heat shock': { ibpA: [60, 40], clpB: [310, 18], dnaK: [1900, 11], htpG: [420, 8], groL: [3100, 6], lon: [520, 3] },
  Housekeeping: { gyrA: [740, 1.2], recA: [480, 1.1], gapA: [5200, 0.9], ftsZ: [950, 0.85] },
  Ribosome: { rpsA: [4400, 0.55], rplB: [3800, 0.45], rpsL: [2600, 0.4] },
  Motility: { cheY: [350, 0.25], motA: [280, 0.2], fliC: [2900, 0.1] },
  'Sugar use': { lacZ: [6, 1.5], araB: [3, 0.7] },
};

export function simulateExampleCounts(): string {
  const samples = ['control', 'heat'].flatMap((condition) => REPLICATES.map((number) => `${condition}_${number}`));
  const rows = Object.entries(GENES_BY_ROLE).flatMap(([role, genes]) =>
    Object.entries(genes).map(([gene, [level, factor]]) => {
      const counts = samples.map((sample) => {
        const mean = sample.startsWith('heat') ? level * factor : level;
        return Math.round(mean * (1 + SCATTER * drawNoise(`${gene} ${sample}`)));
      });
      return [gene, role, ...counts];
    }),
  );
  return [['gene', 'role', ...samples], ...rows].map((cells) => `${cells.join('\t')}\n`).join('');
}

/** Returns a number from -1 to 1 that depends only on the seed. */
function drawNoise(seed: string): number {
  return hash('sha256', seed, 'buffer').readInt16BE() / 2 ** 15;
}

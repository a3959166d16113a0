/** The plan and the result of a genome's installation, for scripts and as text. No I/O. */
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import type { GenomeOffer } from './offer.js';

export interface GenomeStepReport {
  /** `sequence`, or the name of an index. */
  name: string;
  /** `fetched` means from a member's bundle, and `skipped` that the sequence could not be installed. */
  state: 'present' | 'planned' | 'built' | 'fetched' | 'skipped' | 'failed';
  tools: string[];
  /** Estimates for building it. */
  memoryBytes: number;
  diskBytes: number;
  error?: { code: string; message: string };
}

export interface GenomeReport {
  key: string;
  name: string;
  /** The file, URL, `UCSC` or institution that the sequence comes from. */
  source: string;
  folder: string;
  /** The estimated size, or null if the needs are stated for a human genome. */
  bases: number | null;
  needs: { memoryBytes: number; diskBytes: number };
  available: { memoryBytes: number; diskBytes: number };
  steps: GenomeStepReport[];
  offer: GenomeOffer | null;
  notes: string[];
}

const TOOLS_SHOWN_MAX = 3;

export function formatGenomePlan(report: GenomeReport): string[] {
  const { key, name, source, bases, needs, available, steps, offer } = report;
  const size = bases === null ? 'of unknown size' : `about ${formatBytes(bases).replace(/B$|bytes$/, 'b')}`;
  const describe = (step: GenomeStepReport) => {
    if (step.state === 'present') return 'present';
    const readers = [...step.tools.slice(0, TOOLS_SHOWN_MAX), ...(step.tools.length > TOOLS_SHOWN_MAX ? ['…'] : [])];
    return [
      `${formatBytes(step.memoryBytes)} of memory, ${formatBytes(step.diskBytes)} of disk`,
      ...(readers.length > 0 ? [`for ${readers.join(', ')}`] : []),
      ...(step.memoryBytes > available.memoryBytes ? ['more memory than this machine has'] : []),
    ].join('; ');
  };
  const needed = [
    `${bases === null ? 'A genome as large as the human one needs' : 'Building needs'} about ${formatBytes(needs.memoryBytes)} of memory (this machine has ${formatBytes(available.memoryBytes)})`,
    `and ${formatBytes(needs.diskBytes)} of disk in ${report.folder} (${formatBytes(available.diskBytes)} to spare), besides the data managers' programs.`,
  ];
  return [
    `${name.includes(key) ? name : `${name} (${key})`} from ${source}, ${size}:`,
    ...steps.map((step) => `  ${step.name}: ${describe(step)}`),
    ...(steps.some(({ state }) => state === 'planned') ? [needed.join(' ')] : []),
    ...(offer ? formatOffer(key, offer) : []),
    ...report.notes,
  ];
}

function formatOffer(key: string, { institution, steps, bytes, bundles }: GenomeOffer): string[] {
  return [
    `${institution} has published ${key} as bundles (${steps.join(', ')}; ${formatBytes(bytes)}). --bundles installs these instead of building them.`,
    ...(bundles.all_fasta ? [] : ['It has not published the sequence, so this node cannot check that it is the same.']),
  ];
}

/** Failures come last, so that they stay on the screen. */
export function formatGenomeResult({ key, steps }: GenomeReport): string[] {
  const list = (state: GenomeStepReport['state'], text: string) => {
    const names = steps.filter((step) => step.state === state).map(({ name }) => name);
    return names.length > 0 ? [`${text}: ${names.join(', ')}.`] : [];
  };
  const failures = steps.flatMap(({ name, error }) => (error ? `Failed: ${name}: ${error.message}` : []));
  return [
    ...list('present', 'Already present'),
    ...list('fetched', 'Installed from bundles'),
    ...list('built', 'Built'),
    ...list('skipped', 'Not built, because the sequence is missing'),
    ...failures,
    failures.length > 0 ? 'Run the command again to retry what failed.' : `Tools can now use the genome ${key}.`,
  ];
}

/**
 * Random interval and sequence files, saved as people save them and uploaded with the defaults, give the clean file's
 * result in every bundled tool that takes them. Each edit alone goes through one tool, and all edits together through all.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { ToolParameter } from '../../../../node/toolbox/tool.js';
import { packageRoot } from '../../../../protocol/runtime/package.js';
import {
  CONTAINERS,
  FASTA_EDITS,
  GENOME_FILE,
  INTERVAL_EDITS,
  INTERVAL_FILES,
  SEQUENCE_FILES,
  TEXT_EDITS,
} from '../../../fixtures/node/toolbox/genomic-files.js';
import { createTestToolbox } from '../../../fixtures/node/toolbox/run-tool.js';
import { PROCESS_HANG_MS } from '../../../support/deadlines.js';
import { killAllPrograms, scratchFolder } from '../../../support/processes.js';
import { itWithPrograms } from '../../../support/programs.js';
import { RECORDED_RELEASES } from '../../../support/releases/interface.js';
import { describeOutputBytes } from '../../../support/replay/tool-bytes.js';
import { parseToolCase, parseToolCases, type ToolCase } from '../../../support/replay/tool-cases.js';
import { playToolCases, type ToolRun } from '../../../support/replay/tool-player.js';

const CASES = parseToolCases(readFileSync(join(packageRoot(), 'test/data/genomic-tool-cases.txt'), 'utf8'));
const PROGRAMS = 'bcftools bedtools bgzip bowtie-build bowtie2 bwa bzip2 fastp fastqc minimap2 samtools seqtk tabix';
const PLACEHOLDERS = { INTERVALS: 'interval', FASTA: 'fasta', FASTQ: 'fastq' };
/** No current Bowtie builds an index in colour space. */
const UNRUNNABLE = ['CONVERTER_fasta_to_bowtie_color_index'];
/** Concatenate's output stays bzip2, and FastQC's report has the file's suffix in it. */
const INCOMPARABLE_CONTAINERS: Record<string, RegExp> = { cat1: /bzip2/, fastqc: /gzip/ };
/** What the BED tools' cases must give, for the file `$1`, the genome `$2` and its lengths `$3`. */
const BEDTOOLS_COMMANDS: Record<string, string> = {
  bedtools_intersectbed: 'bedtools intersect -a "$1" -b "$1" -wa -wb',
  bedtools_sortbed: 'bedtools sort -i "$1"',
  bedtools_mergebed: 'bedtools sort -i "$1" | bedtools merge -c 4,5 -o collapse,collapse',
  bedtools_coveragebed: 'bedtools coverage -a "$1" -b "$1"',
  bedtools_getfastabed: 'cp "$2" genome.fa && bedtools getfasta -fi genome.fa -bed "$1" -bedOut',
  bedtools_genomecoveragebed: 'bedtools sort -i "$1" | bedtools genomecov -i stdin -g "$3" -bg',
};

interface SavedFile {
  label: string;
  path: string;
  datatype?: string;
}

interface RandomFile {
  kind: string;
  clean: SavedFile;
  /** With one edit each, and with all edits in each container. */
  edited: SavedFile[];
  packed: SavedFile[];
}

const scratch = scratchFolder();
let fileCount = 0;

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

/** All files have one name, which some tools put into their results. */
function save(label: string, bytes: Buffer): SavedFile {
  const path = join(scratch.path, String(++fileCount), 'sample');
  mkdirSync(dirname(path));
  writeFileSync(path, bytes);
  return { label, path };
}

async function createFiles(kinds: Record<string, fc.Arbitrary<string>>, edits: typeof TEXT_EDITS, container: string) {
  const pack = CONTAINERS[container] as (text: string) => Buffer;
  const [texts = {}] = await fc.sample(fc.noBias(fc.record(kinds)), { numRuns: 1 });
  return Object.entries(texts).map(([kind, text]): RandomFile => {
    const untidy = Object.values(edits).reduce((before, edit) => edit(before), text);
    return {
      kind,
      clean: save(kind, Buffer.from(text)),
      edited: Object.entries(edits).map(([how, edit]) => save(`${kind} with ${how}, ${container}`, pack(edit(text)))),
      packed: Object.entries(CONTAINERS).map(([how, to]) => save(`${kind} with all edits, ${how}`, to(untidy))),
    };
  });
}

const listCases = (placeholder: RegExp) => CASES.filter(({ text }) => placeholder.test(text));
const rotate = <T>(items: readonly T[], turn: number) => items[turn % items.length] as T;

function fill({ text }: ToolCase, { path, datatype = 'auto' }: SavedFile): ToolCase {
  return parseToolCase(text.replace(/\$[A-Z]{5,}/g, `@${path}:${datatype}:lambda`));
}

interface Comparison {
  toolCase: ToolCase;
  clean: SavedFile;
  saved: SavedFile;
}

function planIntervals(files: RandomFile[]): Comparison[] {
  const genes = files.filter(({ kind }) => kind === 'gappedPeak');
  return listCases(/\$(INTERVALS|GENES)/).flatMap((toolCase, turn) => {
    // The other tools read only an interval's position, or share their reader with these.
    const needsAllKinds = toolCase.toolId in BEDTOOLS_COMMANDS;
    const kinds = toolCase.text.includes('$GENES') ? genes : needsAllKinds ? files : [rotate(files, turn)];
    return kinds.flatMap(({ clean, edited, packed }, at) => {
      // Earlier releases detected `interval` for most of these files and stored some unrepaired. A user may choose too.
      const declared = ['interval', 'encodepeak', 'bed'].map((datatype) => ({ ...rotate(packed, 0), datatype }));
      const untidy = rotate(needsAllKinds ? [...packed, ...declared] : packed, turn + 2 * at);
      const single =
        toolCase.toolId === 'bedtools_sortbed' ? edited.filter((_, edit) => edit % kinds.length === at) : [];
      return [untidy, ...single].map((saved) => ({ toolCase, clean, saved }));
    });
  });
}

function planSequences({ kind, clean, edited, packed }: RandomFile): Comparison[] {
  return listCases(new RegExp(`\\$${kind}`)).flatMap((toolCase, turn) => {
    const comparable = packed.filter(({ label }) => !INCOMPARABLE_CONTAINERS[toolCase.toolId]?.test(label));
    const files = toolCase.toolId === 'cat1' ? [...edited, ...comparable] : [rotate(comparable, turn)];
    return files.map((saved) => ({ toolCase, clean, saved }));
  });
}

/** An upload keeps blanks, so the tools that copy or index lines show them. These tools stand for those that read bases. */
function planPaddedFasta({ clean, edited }: RandomFile): Comparison[] {
  return listCases(/^(seqtk_comp|bwa_index|CONVERTER_fasta_to_len) .*\$FASTA/).flatMap((toolCase) =>
    edited.map((saved) => ({ toolCase, clean, saved })),
  );
}

/** Describes a run without its outputs' datatypes and compression, which follow the input's. */
function describeRun(run: ToolRun | undefined): unknown {
  const text = JSON.stringify(run?.result, (key, value) => (key === 'extension' ? undefined : value));
  return JSON.parse(text.replace(/"(?:BGZF|gzip) of /g, '"'));
}

async function play() {
  const intervals = await createFiles(INTERVAL_FILES, { ...INTERVAL_EDITS, ...TEXT_EDITS }, 'plain');
  const sequences = await createFiles(SEQUENCE_FILES, TEXT_EDITS, 'gzip');
  const padded = await createFiles({ FASTA: SEQUENCE_FILES.FASTA }, FASTA_EDITS, 'plain');
  const comparisons = [
    ...planIntervals(intervals),
    ...sequences.flatMap(planSequences),
    ...padded.flatMap(planPaddedFasta),
  ];
  const cases = comparisons.flatMap(({ toolCase, clean, saved }) => [fill(toolCase, clean), fill(toolCase, saved)]);
  const unique = new Map(cases.map((one) => [one.text, one]));
  const options = { folder: join(scratch.path, 'node'), release: RECORDED_RELEASES.at(-1) as string };
  const runs = await playToolCases([...unique.values()], options);
  return {
    intervals,
    comparisons,
    getRun: (toolCase: ToolCase, file: SavedFile) => runs.get(fill(toolCase, file).text),
  };
}

describe('random interval and sequence files', { timeout: 2 * PROCESS_HANG_MS }, () => {
  const withPrograms = itWithPrograms(...PROGRAMS.split(' '));
  let played: ReturnType<typeof play> | undefined;
  const playOnce = () => {
    played ??= play();
    return played;
  };

  it('have a case for every bundled tool that asks for their datatypes', async () => {
    const datatypes = createDatatypes();
    const listFormats = (parameters: readonly ToolParameter[]): string[] =>
      parameters.flatMap(({ formats = [], inputs = [], cases = [] }) => [
        ...formats,
        ...listFormats([...inputs, ...cases.flatMap((one) => one.inputs)]),
      ]);
    const tools = (await createTestToolbox([], true)).tools().filter(({ id }) => !UNRUNNABLE.includes(id));
    const missing = Object.entries(PLACEHOLDERS).flatMap(([placeholder, family]) => {
      const covered = listCases(family === 'interval' ? /\$(INTERVALS|GENES)/ : new RegExp(`\\$${placeholder}`));
      // bedGraph is an interval file too, but one of values without names.
      const isAsked = (format: string) => format !== 'bedgraph' && datatypes.accepts([family], format);
      return tools
        .filter(({ id, inputs }) => listFormats(inputs).some(isAsked) && !covered.some(({ toolId }) => toolId === id))
        .map(({ id }) => `${id} for ${family}`);
    });
    expect(missing).toEqual([]);
  });

  withPrograms("give the clean file's result, however they were saved", async () => {
    const { comparisons, getRun } = await playOnce();
    for (const { toolCase, clean, saved } of comparisons) {
      const [expected, actual] = [getRun(toolCase, clean), getRun(toolCase, saved)];
      const label = `${toolCase.toolId} on ${saved.label} as ${saved.datatype ?? 'detected'}`;
      expect.soft(expected?.result, `${label}\n${expected?.details}`).toMatchObject({ states: ['ok'] });
      expect.soft(describeRun(actual), `${label}\n${actual?.details}`).toEqual(describeRun(expected));
    }
  });

  withPrograms('keep their names, scores and columns, as with bedtools itself', async () => {
    const { intervals, getRun } = await playOnce();
    for (const toolCase of listCases(/^bedtools.*\$INTERVALS/)) {
      for (const { clean } of intervals) {
        const script = BEDTOOLS_COMMANDS[toolCase.toolId] as string;
        const files = [clean.path, GENOME_FILE, join(dirname(GENOME_FILE), 'lambda.genome')];
        const output = execFileSync('sh', ['-c', script, 'sh', ...files], { cwd: scratch.path, stdio: 'pipe' });
        expect
          .soft(getRun(toolCase, clean)?.result, `${toolCase.toolId} on ${clean.label}`)
          .toMatchObject({ outputs: [{ bytes: describeOutputBytes(output, scratch.path) }] });
      }
    }
  });
});

/**
 * Measures tool wrappers: loading thousands of them, node startup with them, and template rendering compared with
 * Python's Cheetah. A seeded generator creates the wrappers from statistics of real ones (tools/counts.ts). Each load
 * and each start runs in a fresh process.
 */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { z } from 'zod';
import { createDatatypes } from '../../node/formats/datatypes/datatype-registry.js';
import { type CompiledCheetahTemplate, compileTemplate } from '../../node/toolbox/cheetah/template.js';
import { createToolbox } from '../../node/toolbox/toolbox.js';
import {
  createHashedSourceFile,
  getMacroImportRootFolder,
  ToolXmlFileReadCache,
} from '../../node/toolbox/wrapper/sources.js';
import { expandWrapper } from '../../node/toolbox/wrapper/wrapper-file.js';
import { childElement, getTextWithLocation } from '../../node/toolbox/wrapper/wrapper-xml.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import {
  type CheetahTemplate,
  isCheetahInstalled,
  PythonCheetahProcess,
  serializeTemplateVariables,
} from './tools/cheetah.js';
import { generateWrappers, writeGeneratedWrappers } from './tools/generate.js';
import { spawnUntilFirstLine } from './tools/process.js';
import { type RenderedSampleJob, type RenderedSampleJobs, renderSampleJobs } from './tools/sample-jobs.js';

export interface ToolsBenchOptions {
  runs: number;
  /** Number of wrappers to generate and load. */
  wrappers: number;
  seed: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

/** Maximum number of generated wrappers to render, in addition to the bundled ones. Fits in the toolbox's cache. */
const RENDERED_MAX = 150;
/** Minimum duration of each rendering measurement. */
const RENDER_MS = 2000;
const CHEETAH_PASSES = 2;
const BUNDLED = join(packageRoot(), 'node', 'toolbox', 'tools');
const compiled = (...path: string[]) => join(import.meta.dirname, '..', '..', ...path);

export async function benchTools(options: ToolsBenchOptions): Promise<{ rows: BenchResultRow[]; notes: string[] }> {
  const { runs, wrappers, seed, say, signal } = options;
  const scratch = await mkdtemp(join(tmpdir(), 'galaxy-bench-tools-'));
  const figures = new BenchResults();
  try {
    const folder = join(scratch, 'wrappers');
    const generated = generateWrappers(wrappers, seed);
    const bytes = await writeGeneratedWrappers(generated, folder);
    const notes = [
      `${wrappers} wrappers of ${Math.round(bytes / wrappers)} bytes each, macro files included, seed ${seed}`,
    ];
    say(notes[0] ?? '');
    const rendering = await Rendering.of(
      folder,
      generated.tools.slice(0, RENDERED_MAX).map(({ id }) => id),
    );
    try {
      notes.push(...rendering.notes);
      for (let run = 1; run <= runs; run++) {
        const rows = [
          ...(await measureLoads(folder, join(scratch, `cache-${run}`), wrappers, signal)),
          ...(await measureStarts(folder, scratch, run, signal)),
          ...(await rendering.measure(signal)),
        ];
        for (const row of rows) figures.add(row);
        say(
          `run ${run} of ${runs}: ${rows.map((row) => `${row.case} ${row.metric} ${row.value.toFixed(2)} ${row.unit}`).join(', ')}`,
        );
      }
    } finally {
      await rendering.stop();
    }
    return { rows: figures.medians(), notes };
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

const loadedSchema = z.object({ seconds: z.number(), tools: z.number(), problems: z.number(), rssBytes: z.number() });

/** Measures wrapper loading with a cold cache, then with a warm one. */
async function measureLoads(
  folder: string,
  cache: string,
  wrappers: number,
  signal: AbortSignal,
): Promise<BenchResultRow[]> {
  const load = async () => {
    const { line, program } = await spawnUntilFirstLine(
      compiled('test', 'bench', 'tools', 'load.js'),
      [folder, cache],
      signal,
    );
    await program.done();
    const report = loadedSchema.parse(JSON.parse(line));
    if (report.problems > 0 || report.tools !== wrappers) {
      throw new Error(`loaded ${report.tools} of ${wrappers} wrappers, with ${report.problems} problems`);
    }
    return report;
  };
  const cold = await load();
  const warm = await load();
  return [
    { case: 'load-cold', metric: 'wrappers', value: wrappers / cold.seconds, unit: '1/s' },
    { case: 'load-cold', metric: 'time', value: cold.seconds, unit: 's' },
    { case: 'load-cold', metric: 'rss', value: cold.rssBytes / 1e6, unit: 'MB' },
    { case: 'load-warm', metric: 'wrappers', value: wrappers / warm.seconds, unit: '1/s' },
    { case: 'load-warm', metric: 'time', value: warm.seconds, unit: 's' },
    { case: 'load-warm', metric: 'rss', value: warm.rssBytes / 1e6, unit: 'MB' },
  ];
}

/** Measures node startup until the ready line: with the wrappers and a warm cache, and without the wrappers. */
async function measureStarts(
  folder: string,
  scratch: string,
  run: number,
  signal: AbortSignal,
): Promise<BenchResultRow[]> {
  const rows: BenchResultRow[] = [];
  for (const name of ['start-warm', 'start-without']) {
    const data = join(scratch, name);
    const folders = name === 'start-warm' ? [folder] : [];
    // The first start creates the key, store and cache, and is not measured.
    if (run === 1) await start(data, folders, signal);
    const { seconds, rssBytes } = await start(data, folders, signal);
    rows.push({ case: name, metric: 'time', value: seconds, unit: 's' });
    rows.push({ case: name, metric: 'rss', value: rssBytes / 1e6, unit: 'MB' });
  }
  return rows;
}

const readySchema = z.looseObject({ ready: z.literal(true), toolProblems: z.number() });

async function start(data: string, folders: readonly string[], signal: AbortSignal) {
  const { program, line, seconds } = await spawnUntilFirstLine(
    compiled('bin', 'galaxy-node.js'),
    [
      ...['start', '--init', '--json', '--data', data, '--listen', '127.0.0.1:0', '--log-level', 'error'],
      ...['--set', `tools.folders=${JSON.stringify(folders)}`],
    ],
    signal,
  );
  try {
    const { toolProblems } = readySchema.parse(JSON.parse(line));
    if (toolProblems > 0) throw new Error(`${toolProblems} wrappers were not loaded`);
    return { seconds, rssBytes: await residentBytes(program.pid) };
  } finally {
    await program.stop();
  }
}

/** Returns the current (not peak) resident memory of a process, or 0 without /proc. */
async function residentBytes(pid: number): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8').catch(() => '');
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1] ?? 0) * 1024;
}

interface Case {
  source: string;
  job: RenderedSampleJob;
  template: CompiledCheetahTemplate;
}

/** Benchmarks the command templates of generated and bundled wrappers, with the variables of a filled-in tool form. */
class Rendering {
  private constructor(
    private readonly cases: readonly Case[],
    private readonly cheetah: PythonCheetahProcess | undefined,
    private readonly crossing: readonly CheetahTemplate[],
    readonly notes: readonly string[],
  ) {}

  static async of(folder: string, ids: readonly string[]): Promise<Rendering> {
    const toolbox = await createToolbox({ datatypes: createDatatypes(), log: silentLogger }, { folders: [folder] });
    const chosen = new Set(ids);
    const tools = toolbox
      .tools()
      .filter(({ id, file, action }) => action === 'command' && (chosen.has(id) || file.startsWith(BUNDLED)));
    const { jobs, failed } = renderSampleJobs(toolbox, tools);
    const cases = await Promise.all(
      jobs.map((job) => createCase(job, job.tool.file.startsWith(BUNDLED) ? BUNDLED : folder)),
    );
    const notes = [
      `render: ${cases.length} commands, of which ${cases.length - ids.length} bundled${formatSkipped(failed)}`,
    ];
    if (!isCheetahInstalled())
      return new Rendering(cases, undefined, [], [...notes, 'cheetah: not measured, python3-cheetah is not installed']);
    const cheetah = new PythonCheetahProcess();
    const all = cases.map(({ source, job: { names } }) => ({
      source,
      names: serializeTemplateVariables(names, findQuotedWords(source)),
    }));
    const { outputs } = await cheetah.render(all, 0, false);
    const same = cases.map(({ template, job: { names } }, index) => template.render(names) === outputs[index]);
    const equal = same.filter(Boolean).length;
    notes.push(`cheetah: ${equal} of ${cases.length} commands render identically and are compared`);
    return new Rendering(
      cases.filter((_, index) => same[index]),
      cheetah,
      all.filter((_, index) => same[index]),
      notes,
    );
  }

  async measure(signal: AbortSignal): Promise<BenchResultRow[]> {
    const { cases, cheetah, crossing } = this;
    const row = (name: string, metric: string, value: number): BenchResultRow => ({
      case: name,
      metric,
      value,
      unit: '1/s',
    });
    const rows = [
      row(
        'render',
        'compiled',
        measureRate(cases, ({ source, job }) => void compileTemplate(source, SOURCE_LOCATION).render(job.names)),
      ),
      row(
        'render',
        'again',
        measureRate(cases, ({ template, job }) => void template.render(job.names)),
      ),
      row(
        'render',
        'jobs',
        measureRate(cases, ({ job }) => job.prepare()),
      ),
    ];
    if (!cheetah) return rows;
    for (const [metric, compile] of [
      ['compiled', true],
      ['again', false],
    ] as const) {
      signal.throwIfAborted();
      const passes = compile ? CHEETAH_PASSES : CHEETAH_PASSES * 10;
      const { seconds } = await cheetah.render(crossing, passes, compile);
      rows.push(row('cheetah', metric, (crossing.length * passes) / seconds));
    }
    return rows;
  }

  async stop(): Promise<void> {
    await this.cheetah?.stop();
  }
}

function formatSkipped(failed: RenderedSampleJobs['failed']): string {
  return failed.length === 0 ? '' : `; left out: ${failed.map(({ tool, reason }) => `${tool} (${reason})`).join(', ')}`;
}

const SOURCE_LOCATION = { file: 'command', line: 1 };

async function createCase(job: RenderedSampleJob, folder: string): Promise<Case> {
  const { file } = job.tool;
  const wrapper = createHashedSourceFile(file, await readFile(file));
  const { root } = await expandWrapper(wrapper, getMacroImportRootFolder(folder, 'folder'), new ToolXmlFileReadCache());
  const command = childElement(root, 'command');
  if (!command) throw new Error(`${file} has no command`);
  const { text } = getTextWithLocation(command);
  return { source: text, job, template: compileTemplate(text, SOURCE_LOCATION) };
}

/** Returns the cases processed per second, over full passes lasting at least `RENDER_MS`, after one warm-up pass. */
function measureRate(cases: readonly Case[], work: (one: Case) => void): number {
  for (const one of cases) work(one);
  const from = systemClock.monotonic();
  let done = 0;
  let now = from;
  do {
    for (const one of cases) work(one);
    done += cases.length;
    now = systemClock.monotonic();
  } while (now - from < RENDER_MS);
  return done / ((now - from) / 1000);
}

/** Returns the quoted words in a template, which may be datatype names. */
function findQuotedWords(source: string): string[] {
  return [...new Set([...source.matchAll(/["']([a-z][\w.]*)["']/g)].map((found) => found[1] ?? ''))];
}

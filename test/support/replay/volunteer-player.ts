/** Runs volunteer cases in a job handler of one version, and describes their results. */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { JOB_HANDLER_DEFAULTS, JobHandlerProcessPool } from '../../../node/jobs/handler/handler-pool.js';
import { getJobRunFolderPaths, type JobRunResult, type JobRunSpec } from '../../../node/jobs/run-spec.js';
import type { ToolFailureRule } from '../../../node/toolbox/tool.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { HANG_MS } from '../deadlines.js';
import { eventually } from '../stand-alone.js';
import type { JsonObject } from './paths.js';
import { describeOutputBytes } from './tool-bytes.js';
import type { VolunteerCase } from './volunteer-cases.js';

const ANY_EXIT_CODE: ToolFailureRule = { when: 'exit-code', from: 1, to: 255, level: 'fatal', description: '' };
const LIMITS = { walltimeMs: HANG_MS, logBytesMax: 2 ** 20, killGraceMs: 1000, fetchBytesMax: 0 };

export class VolunteerCasePlayer {
  private runs = 0;

  private constructor(
    private readonly pool: JobHandlerProcessPool,
    private readonly folder: string,
  ) {}

  /** `packageFolder` has the built version, and `folder` must be a real path. */
  static async start(packageFolder: string, folder: string): Promise<VolunteerCasePlayer> {
    const entry = join(packageFolder, 'dist/node/jobs/handler/handler-main.js');
    const options = { ...JOB_HANDLER_DEFAULTS, handlers: 1, slots: 1, logLevel: 'silent', entry } as const;
    const pool = new JobHandlerProcessPool({ clock: systemClock, log: silentLogger }, options);
    mkdirSync(folder, { recursive: true });
    await pool.start();
    return new VolunteerCasePlayer(pool, folder);
  }

  stop(): Promise<void> {
    return this.pool.stop();
  }

  async play(volunteerCase: VolunteerCase): Promise<JsonObject> {
    const spec = this.prepare(volunteerCase);
    await eventually('the handler takes a run', async () => this.pool.free() > 0);
    const result = await new Promise<JobRunResult>((finished, reject) => {
      const lost = (reason: string) => reject(new Error(`The run was lost: ${reason}`));
      if (!this.pool.run(spec, { started() {}, waiting() {}, finished, lost })) lost('the handler did not take it');
    });
    return describeResult(result, spec.folder);
  }

  private prepare(volunteerCase: VolunteerCase): JobRunSpec {
    const { script, input = '', output, list, failureRules, isWrapper = false, providedMetadata } = volunteerCase;
    const job = (++this.runs).toString(16).padStart(16, '0');
    const folder = join(this.folder, `${job}-1`);
    const [inputFile, file] = [join(this.folder, 'input.dat'), `${getJobRunFolderPaths(folder).outputs}/out.dat`];
    writeFileSync(inputFile, input);
    const text = providedMetadata?.map((line) => JSON.stringify(line)).join('\n');
    const command = {
      script: `in='${inputFile}'; out='${file}'\n${script}\n`,
      configFiles: text === undefined ? [] : [{ path: 'galaxy.json', text }],
      environment: {},
      failureRules: failureRules ?? [ANY_EXIT_CODE],
    };
    const work: JobRunSpec['work'] = {
      kind: 'command',
      command,
      outputs: [{ name: 'out', file, extension: 'txt', ...output }],
      collections: list ? [{ name: 'list', collectionType: 'list', discover: [list] }] : [],
      ...(isWrapper && { hasWrapperEnvironment: true, textInputs: [inputFile] }),
    };
    return { job, attempt: 1, folder, work, limits: LIMITS, cores: 2, memoryMb: 1000 };
  }
}

/** Leaves out the times and measured figures, and replaces each file's path with its content. */
function describeResult(run: JobRunResult, folder: string): JsonObject {
  const { startedAt: _start, endedAt: _end, usage: _usage, ...result } = run;
  const describe = (key: string, value: unknown) =>
    key === 'file' && typeof value === 'string' ? describeOutputBytes(readFileSync(value), folder) : value;
  return JSON.parse(JSON.stringify(result, describe).replaceAll(folder, 'RUN'));
}

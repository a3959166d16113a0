/**
 * `npm test`: every check in order, each stage with a deadline, and one closing line that counts. With CI=true nothing
 * is skipped for a missing program (that is a failure); without it, what is skipped is named.
 *
 * The full output of each stage goes into a file as well (GALAXY_TEST_LOGS=FOLDER keeps them all; after a failure they are
 * kept anyway). Everything that a stage starts carries a mark in its environment: what is left of it afterwards is ended.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import {
  createWriteStream,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { setPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { inTime } from '../protocol/runtime/text/amounts.js';
import { NOT_ALLOWED, type StageCount } from './support/stages/stage-count.js';
import { phasesOf, type Stage, TOTAL_MINUTES } from './support/stages/stages.js';

const LAST_LINES = 80;
/** Between being asked to end and being ended. */
const GRACE_MS = 8000;

const root = new URL('../../', import.meta.url).pathname;
const scratch = mkdtempSync(join(tmpdir(), 'galaxy-test-'));
const ci = process.env.CI === 'true';
const keptLogs = process.env.GALAXY_TEST_LOGS;
const logs = keptLogs ?? mkdtempSync(join(tmpdir(), 'galaxy-test-logs-'));
mkdirSync(logs, { recursive: true });
const MARK = 'GALAXY_TEST_RUN';
const LOWEST_PRIORITY = 19;
/** For a machine that is slower than two cores: all deadlines times this. */
const patience = Math.max(1, Number(process.env.GALAXY_TEST_PATIENCE ?? 1) || 1);
/** `.ci/run` says what is left of its own time. */
const minutes = Number(process.env.GALAXY_TEST_MINUTES) || (ci ? TOTAL_MINUTES.ci : TOTAL_MINUTES.usual);
const endsAt = performance.now() + minutes * patience * 60_000;

const only = process.argv.slice(2);
const total: StageCount = { passed: 0, failed: 0, skipped: [] };
const summary: string[] = [];
const failedStages: Stage[] = [];
let interrupted = false;
for (const { stages, beside = [] } of phasesOf(scratch)) {
  const isBeside = stages.some(isWanted) || beside.filter(isWanted).length > 1;
  const besides = Promise.all(beside.map((stage) => take(stage, { isBeside })));
  for (const stage of stages) await take(stage, { isBeside: false });
  await besides;
  for (const stage of beside.filter((one) => isBeside && isWanted(one) && existsSync(logOf(one))))
    process.stdout.write(`\n== ${stage.name}\n${readFileSync(logOf(stage))}`);
}
rmSync(scratch, { recursive: true, force: true });
for (const stage of failedStages) {
  process.stdout.write(`\n== ${stage.name} failed; the last ${LAST_LINES} lines of ${logOf(stage)}:\n`);
  process.stdout.write(`${readFileSync(logOf(stage), 'utf8').trimEnd().split('\n').slice(-LAST_LINES).join('\n')}\n`);
}
process.stdout.write(`\n${summary.join('\n')}\n`);
if (failedStages.length > 0 || keptLogs !== undefined)
  process.stdout.write(`The full output of each stage is in ${logs}\n`);
else rmSync(logs, { recursive: true, force: true });
for (const name of total.skipped) process.stdout.write(`skipped: ${name}\n`);
const lacking = ci ? total.skipped.filter((name) => !name.includes(NOT_ALLOWED)).length : 0;
if (lacking > 0) process.stdout.write('With CI=true a skipped test is a failed one: install what it needs.\n');
const failed = total.failed + lacking + (interrupted ? 1 : 0);
process.stdout.write(`${total.passed} passed, ${failed} failed, ${total.skipped.length - lacking} skipped\n`);
process.exitCode = failed === 0 && total.passed > 0 ? 0 : 1;

function isNamed({ name }: Stage): boolean {
  return only.some((word) => name.includes(word));
}

function isWanted(stage: Stage): boolean {
  return only.length > 0 ? isNamed(stage) : ci || !stage.ciOnly;
}

/** What runs beside others says everything at its end, so that no lines are mixed. */
async function take(stage: Stage, { isBeside }: { isBeside: boolean }): Promise<void> {
  if (interrupted) return;
  if (!isWanted(stage)) {
    if (only.length > 0) return;
    total.skipped.push(`${stage.name} (runs with CI=true, or by \`npm test -- '${stage.name}'\`)`);
    return;
  }
  process.stdout.write(`\n== ${stage.name}${isBeside ? ', beside what follows' : ''}\n`);
  const started = performance.now();
  const exitCode = await run(stage, isBeside);
  const count = stage.count?.(exitCode) ?? {
    passed: exitCode === 0 ? 1 : 0,
    failed: exitCode === 0 ? 0 : 1,
    skipped: [],
  };
  if (exitCode !== 0 && count.failed === 0) count.failed = 1;
  total.passed += count.passed;
  total.failed += count.failed;
  total.skipped.push(...count.skipped);
  if (count.failed > 0) failedStages.push(stage);
  const seconds = ((performance.now() - started) / 1000).toFixed(1);
  summary.push(
    `${stage.name}: ${count.passed} passed, ${count.failed} failed, ${count.skipped.length} skipped, ${seconds} s`,
  );
}

function logOf(stage: Stage): string {
  return join(logs, `${stage.name.toLowerCase().replace(/[^a-z0-9]+/g, '-')}.log`);
}

/** Runs a stage in a process group of its own, which is ended as a whole when the deadline passes. */
function run(stage: Stage, isBeside: boolean): Promise<number> {
  const left = endsAt - performance.now();
  const limitMs = Math.max(1000, Math.min(stage.deadlineMinutes * patience * 60_000, left));
  return new Promise((resolve) => {
    const [program, ...args] = stage.command as [string, ...string[]];
    const mark = randomUUID();
    const child: ChildProcess = spawn(program, args, {
      cwd: root,
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, [MARK]: mark, ...(process.stdout.isTTY ? { FORCE_COLOR: '1' } : {}) },
      detached: true,
    });
    if (isBeside && !stage.keepsPriority) stepBack(child);
    const file = createWriteStream(logOf(stage));
    for (const stream of [child.stdout, child.stderr]) {
      stream?.on('data', (chunk: Buffer) => {
        if (!isBeside) process.stdout.write(chunk);
        file.write(chunk);
      });
    }
    const say = (text: string) => {
      if (!isBeside) process.stdout.write(`${text}\n`);
      file.write(`${text}\n`);
    };
    let hard: NodeJS.Timeout | undefined;
    const end = () => {
      signal(child, 'SIGTERM');
      hard ??= setTimeout(() => {
        signal(child, 'SIGKILL');
        // Whoever left the group keeps the pipes open.
        endLeftovers(mark);
      }, GRACE_MS);
    };
    const timer = setTimeout(() => {
      say(
        `${stage.name}: not done after ${inTime(limitMs)}${limitMs === left ? ', when all stages together have to be' : ''}: ended`,
      );
      end();
    }, limitMs);
    const onInterrupt = () => {
      interrupted = true;
      end();
    };
    process.on('SIGINT', onInterrupt);
    process.on('SIGTERM', onInterrupt);
    child.once('error', (error) => say(`${stage.name}: ${error.message}`));
    child.once('close', (code) => {
      clearTimeout(timer);
      clearTimeout(hard);
      process.off('SIGINT', onInterrupt);
      process.off('SIGTERM', onInterrupt);
      const ended = endLeftovers(mark);
      if (ended > 0) say(`${stage.name}: left ${ended} processes behind, which were ended`);
      file.end(() => resolve(code ?? 1));
    });
  });
}

/** It gets the processor time that the others leave. */
function stepBack({ pid }: ChildProcess): void {
  if (pid === undefined) return;
  try {
    setPriority(pid, LOWEST_PRIORITY);
    // Linux may share time out among sessions first, and each stage is a session.
    writeFileSync(`/proc/${pid}/autogroup`, String(LOWEST_PRIORITY));
  } catch {
    // This system does not, or the stage has ended already.
  }
}

function signal(child: ChildProcess, name: NodeJS.Signals): void {
  try {
    if (child.pid !== undefined) process.kill(-child.pid, name);
  } catch {
    // The group is gone.
  }
}

/** Processes with a stage's mark, wherever they went; found on Linux only. How many there were. */
function endLeftovers(mark: string): number {
  let ended = 0;
  for (const pid of pids()) {
    try {
      if (!readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0').includes(`${MARK}=${mark}`)) continue;
      process.kill(pid, 'SIGKILL');
      ended += 1;
    } catch {
      // Gone, or another user's.
    }
  }
  return ended;
}

function pids(): number[] {
  try {
    return readdirSync('/proc')
      .filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid)
      .map(Number);
  } catch {
    return [];
  }
}

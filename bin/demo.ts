#!/usr/bin/env node
/**
 * `npm run demo` runs the end-to-end scenario as a guided tour and leaves the network running. With `--story` it runs
 * the same chapters as a test and exits with 0 or 1.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { useOneLineUsageErrors } from './cli/options.js';
import { runCommandAndExit } from './cli/run.js';
import { nodeRejoinDemoChapter } from './demo/chapters/return.js';
import { type DemoChapter, DemoContext } from './demo/context.js';
import { formatDemoFinalScreen } from './demo/last-screen.js';
import { type DemoReporter, GuidedDemoReporter, TerseDemoReporter, wordWrap } from './demo/narrator.js';
import { DemoNetwork } from './demo/network.js';
import { checkDemoRequirements } from './demo/preflight.js';
import { killAllPrograms } from './demo/processes.js';
import { DemoReport } from './demo/report.js';
import { DEMO_CHAPTERS, runDemoChapters } from './demo/story.js';

interface Flags {
  story?: boolean;
  fast?: boolean;
  /** Pause between chapters, in milliseconds. */
  pause?: number;
  port?: number;
  data?: string;
  keep?: boolean;
  json?: boolean;
  logLevel: string;
}

const DEFAULT_TOUR_PORT = 8080;
/** Default pause between chapters when standard input is not a terminal. */
const PAUSE_SECONDS = 3;
const STOP_MS = 20_000;
const COLUMNS_MAX = 100;
/**
 * Option overrides for the demo: failback happens after seconds instead of minutes, and game days (failure drills) are
 * enabled.
 */
const TEST_NETWORK = {
  nodeArguments: ['--set', 'network.quietMinutes=0.1', '--set', 'network.gameDay=true'],
  coordinatorArguments: ['--set', 'liveness.wellMs=3000', '--set', 'dashboard.gameDay=true'],
};
const WELCOME =
  "This demo runs a network of Galaxy nodes on this machine. It shows how institutions join, and what happens to a user's work when a node restarts, leaves or crashes, when the coordinator is down, and when an uninvited node tries to join. Finally, volunteers speed up a workflow. All processes, data and signatures are real. Press Ctrl+C at any time to stop everything.";

const program = useOneLineUsageErrors(new Command('demo'))
  .description(
    'Run a demo network on this machine: a coordinator and three Galaxy nodes, with a user, a drain and a crash. The network keeps running afterwards so that you can explore it.',
  )
  .option('--fast', 'do not pause between chapters')
  .option('--pause <seconds>', 'pause between chapters (default: wait for Enter)', parseSeconds)
  .option(
    '--port <port>',
    `HTTP port of the network and of each node (default: ${DEFAULT_TOUR_PORT}; 0 picks free ports)`,
    port,
  )
  .option('--data <folder>', 'new folder for the demo data (default: a temporary folder)')
  .option('--story', 'run the demo as a test, remove the temporary folder and exit with 0 or 1')
  .option('--keep', 'with --story: keep the temporary folder')
  .option('--json', 'with --story: print the result as one JSON object')
  .option('--log-level <level>', 'log level of the processes; logs are written to logs/ in the data folder', 'warn')
  .addHelpText(
    'after',
    `
It takes about 4 minutes and 1.5 GB of disk.

Examples:
  $ npm run demo
  $ npm run demo -- --fast --data /tmp/my-demo
  $ npm run demo -- --story --json
`,
  )
  .action((flags: Flags) => runCommandAndExit(() => (flags.story ? runAsTest(flags) : runAsTour(flags)), flags));

/** Runs the demo as a test: prints a table of results and returns the exit code. */
async function runAsTest(flags: Flags): Promise<number> {
  await checkDemoRequirements({ folder: flags.data, port: flags.port ?? 0 });
  const narrator = new TerseDemoReporter(process.stderr);
  return runDemo(flags, { port: flags.port ?? 0, chapters: DEMO_CHAPTERS, narrator }, async (scene, outcome) => {
    const { report } = scene;
    if (outcome === 'interrupted') report.notReached('interrupted');
    const total = report.lines.length;
    const count = `${total - report.failed} passed, ${report.failed} failed`;
    if (flags.json) process.stdout.write(`${JSON.stringify({ failed: report.failed, lines: report.lines })}\n`);
    else process.stdout.write(`\n${report.table().join('\n')}\n`);
    (flags.json ? process.stderr : process.stdout).write(`${count}\n`);
    return report.failed === 0 && total > 0 ? 0 : 1;
  });
}

/** Runs the demo as a guided tour, then keeps the network running until the user interrupts it. */
async function runAsTour(flags: Flags): Promise<number> {
  await checkDemoRequirements({ folder: flags.data, port: flags.port ?? DEFAULT_TOUR_PORT });
  const print = (text: string) => process.stdout.write(`${text}\n`);
  const columns = Math.min(process.stdout.columns || COLUMNS_MAX, COLUMNS_MAX);
  const narrator = new GuidedDemoReporter(process.stdout, {
    pauseMs: flags.fast ? 0 : (flags.pause ?? (process.stdin.isTTY ? null : PAUSE_SECONDS * 1000)),
    columns,
    isTerminal: process.stdout.isTTY && process.stderr.isTTY,
  });
  print(wordWrap(WELCOME, columns).join('\n'));
  const chapters = [...DEMO_CHAPTERS, nodeRejoinDemoChapter];
  return runDemo(flags, { port: flags.port ?? DEFAULT_TOUR_PORT, chapters, narrator }, async (scene, outcome, stop) => {
    if (outcome === 'interrupted') return 1;
    const { report, network } = scene;
    if (report.failed > 0) {
      print('\nA check failed, so the demo stops here. The processes keep running so that you can inspect them.');
      for (const { place, folder } of network.nodes.values()) print(`  ${place.name}: ${folder}`);
    } else print(`\n${formatDemoFinalScreen(scene).join('\n')}`);
    await stop;
    return report.failed === 0 ? 0 : 1;
  });
}

interface DemoPlan {
  port: number;
  chapters: readonly DemoChapter[];
  narrator: DemoReporter;
}

/** Runs the chapters, then stops every process that the demo started, whatever the outcome. */
async function runDemo(
  flags: Flags,
  { port, chapters, narrator }: DemoPlan,
  afterwards: (scene: DemoContext, outcome: 'told' | 'interrupted', stop: Promise<void>) => Promise<number>,
): Promise<number> {
  const folder = flags.data === undefined ? mkdtempSync(join(tmpdir(), 'galaxy-demo-')) : resolve(flags.data);
  const isToBeRemoved = flags.story === true && flags.data === undefined && !flags.keep;
  const network = new DemoNetwork({ folder, logLevel: flags.logLevel, port, ...TEST_NETWORK });
  const scene = new DemoContext(network, new DemoReport(narrator), narrator, folder);
  const stop = waitForSignal();
  try {
    const outcome = await Promise.race([
      runDemoChapters(scene, chapters).then(() => 'told' as const),
      stop.then(() => 'interrupted' as const),
    ]);
    if (outcome === 'interrupted') narrator.hush();
    return await afterwards(scene, outcome, stop);
  } finally {
    process.stderr.write('\nStopping the processes …\n');
    await network.stop(STOP_MS);
    await killAllPrograms();
    if (isToBeRemoved) rmSync(folder, { recursive: true, force: true });
    else
      process.stderr.write(
        `All processes have stopped. The data is in ${folder}; delete it when you no longer need it.\n`,
      );
  }
}

/** Resolves on the first termination signal. A second signal kills all processes immediately. */
function waitForSignal(): Promise<void> {
  return new Promise((resolveOnce) => {
    let wasSignalled = false;
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
      process.on(signal, () => {
        if (wasSignalled) void killAllPrograms().then(() => process.kill(process.pid, 'SIGKILL'));
        wasSignalled = true;
        resolveOnce();
      });
    }
  });
}

function parseSeconds(text: string): number {
  const value = Number(text);
  if (!(value >= 0 && value <= 3600)) throw new InvalidArgumentError('It must be a number of seconds from 0 to 3600.');
  return value * 1000;
}

function port(text: string): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < 0 || value > 65_535)
    throw new InvalidArgumentError('It must be a port number from 0 to 65535.');
  return value;
}

await program.parseAsync();

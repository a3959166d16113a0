import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { useCompiledSources } from './test/support/compiled-sources.js';
import { HANG_MS } from './test/support/deadlines.js';
import { ForkingTestsFirstSequencer } from './test/support/forks-first.js';
import { TEST_TIERS, type TestTier } from './test/support/tiers.js';

const BUILD = './test/support/ensure-built.ts';

/** Deadlines only catch hangs. Each is more than five times what the tier's slowest test takes on two cores. */
const deadline = (minutes: number) => ({ testTimeout: minutes * 60_000, hookTimeout: minutes * 60_000 });

const IN_PROCESS = {
  setupFiles: ['./test/support/quick-folders.ts', './test/support/property-seed.ts'],
  // Test files leave no state behind, so a worker can load each module once. That saves a third of the time.
  isolate: false,
  // Tests make much short-lived garbage, which a larger young generation collects less often.
  execArgv: ['--min-semi-space-size=32'],
};

const SETTINGS: Record<TestTier, TestProjectInlineConfiguration['test']> = {
  unit: { ...IN_PROCESS, globalSetup: [BUILD], ...deadline(2) },
  smoke: { globalSetup: [BUILD], ...deadline(6) },
  integration: { ...IN_PROCESS, globalSetup: [BUILD, './test/fixtures/compile.ts'], ...deadline(5) },
  e2e: { globalSetup: [BUILD], ...deadline(15) },
  package: { globalSetup: [BUILD], ...deadline(10) },
};

export default defineConfig({
  // test/run.ts has just built dist/. A direct call of vitest imports the sources, so that it needs no build.
  plugins: process.env.GALAXY_TEST_RUN === undefined ? [] : [useCompiledSources(import.meta.dirname)],
  test: {
    setupFiles: ['./test/support/loopback-block.ts'],
    reporters: ['default'],
    sequence: { sequencer: ForkingTestsFirstSequencer },
    // All tiers transform the same sources, so the results are cached on disk.
    fsModuleCache: true,
    expect: { poll: { timeout: HANG_MS } },
    projects: TEST_TIERS.map((name, groupOrder) => ({
      extends: true,
      test: {
        name,
        include: [`test/${name}/**/*.test.ts`],
        sequence: { groupOrder },
        // Use more workers than cores, because test files often wait for a disk, a page or a node.
        maxWorkers: 3,
        ...SETTINGS[name],
      },
    })),
  },
});

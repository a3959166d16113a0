import { defineConfig } from 'vitest/config';
import { ForksFirst } from './test/support/forks-first.js';

const INSTALL = 'test/e2e/install.test.ts';
const E2E_DEADLINES = { testTimeout: 180_000, hookTimeout: 120_000 };

export default defineConfig({
  test: {
    setupFiles: ['./protocol/runtime/polyfill.ts'],
    reporters: ['default'],
    sequence: { sequencer: ForksFirst },
    // The stages of `npm test` translate the same sources, which is done once.
    experimental: { fsModuleCache: true },
    projects: [
      {
        extends: true,
        test: {
          name: 'unit',
          include: ['test/unit/**/*.test.ts'],
          setupFiles: ['./test/support/quick-folders.ts'],
          maxWorkers: 3,
          // A file leaves nothing behind it: modules are loaded once for each worker, which saves a third of the time.
          isolate: false,
          // Tests make much short-lived garbage, which a larger young generation collects less often.
          execArgv: ['--min-semi-space-size=32'],
          testTimeout: 60_000,
          hookTimeout: 60_000,
        },
      },
      {
        extends: true,
        test: {
          name: 'e2e',
          include: ['test/e2e/**/*.test.ts'],
          exclude: [INSTALL],
          // While one waits for a page or a node, the others work.
          maxWorkers: 3,
          ...E2E_DEADLINES,
        },
      },
      {
        extends: true,
        test: {
          name: 'package',
          include: [INSTALL],
          // npm packs and installs on one core. Among two browsers and their nodes it gets a quarter of one, so it runs apart.
          sequence: { groupOrder: 1 },
          ...E2E_DEADLINES,
        },
      },
    ],
  },
});

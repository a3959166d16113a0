/**
 * Measures the replication ledger of an idle node with many fully replicated blobs: the per-second durability report, a
 * peer connection, and memory. Each blob count runs in its own process (`ledger-process.ts`).
 */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { scratchFolder } from '../support/processes.js';
import { type BenchResultRow, BenchResults } from './rows.js';

const UNITS = { report: 'µs', connect: 'µs', memory: 'MB', start: 'ms' } as const;
export type LedgerMeasurements = Record<keyof typeof UNITS, number>;

export async function benchLedger({ runs, blobs }: { runs: number; blobs: number[] }): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  for (const count of blobs) {
    const folder = scratchFolder('galaxy-bench-ledger-');
    try {
      await runLedgerProcess('fill', folder.path, String(count));
      for (let run = 0; run < runs; run++) {
        const measured = JSON.parse(
          await runLedgerProcess('measure', folder.path, String(count)),
        ) as LedgerMeasurements;
        for (const [metric, unit] of Object.entries(UNITS)) {
          figures.add({ case: String(count), metric, value: measured[metric as keyof LedgerMeasurements], unit });
        }
      }
    } finally {
      folder.remove();
    }
  }
  return figures.medians();
}

function runLedgerProcess(...args: string[]): Promise<string> {
  const program = fileURLToPath(new URL('./ledger-process.js', import.meta.url));
  const child = spawn(process.execPath, ['--expose-gc', program, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  let out = '';
  child.stdout.on('data', (chunk: Buffer) => {
    out += chunk;
  });
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('exit', (code) =>
      code === 0 ? resolve(out) : reject(new Error(`the measuring process exited with code ${code}`)),
    );
  });
}

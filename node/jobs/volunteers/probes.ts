/**
 * Probes a machine before its first job, and after each difference. A probe takes a moment and no slot of this node.
 * A wrong result suspends the machine. If it delivers none, it must prove itself in a check instead.
 */

import { Readable } from 'node:stream';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { PROBE_ACCOUNT } from '../../../protocol/calls/volunteer.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { JobPoolSide } from '../lending/job-side.js';
import { buildProbeRecords, PROBE_TEXT, PROBE_TOOL } from './probe-job.js';
import type { VolunteerRecord, VolunteerRegistry } from './registry.js';
import type { VolunteerTrials } from './trials.js';

const RETRY_BACKOFF = { firstMs: 10_000, mostMs: 3_600_000 };
const RESOURCES = { cores: 1, memoryMb: null, gpus: 0, walltimeMs: 60_000, outputBytesMax: 2 ** 20 };

export interface VolunteerProbesDeps {
  side: Pick<JobPoolSide, 'toolbox' | 'clock' | 'dispatcher'>;
  registry: VolunteerRegistry;
  trials: Pick<VolunteerTrials, 'run'>;
  blobs: Pick<BlobStore, 'put'>;
  background: BackgroundTasks;
  random: Random;
}

export class VolunteerProbes {
  readonly ends = new Listeners();
  private readonly running = new Map<string, Promise<void>>();
  /** The probes in a row that each machine has not passed, and the monotonic time of the next. */
  private readonly retries = new Map<string, { count: number; at: number }>();

  constructor(private readonly deps: VolunteerProbesDeps) {}

  isRunning(peer: string): boolean {
    return this.running.has(peer);
  }

  async untilEnded(peer: string): Promise<void> {
    await this.running.get(peer);
  }

  startIfDue(peer: string): void {
    const { side, registry, background } = this.deps;
    const volunteer = registry.get(peer);
    const { count = 0, at = 0 } = this.retries.get(peer) ?? {};
    if (volunteer?.standing !== 'active' || volunteer.isProbed || this.running.has(peer)) return;
    const tool = side.toolbox.tool(PROBE_TOOL);
    if (tool === undefined || !side.dispatcher.isTaking || background.signal.aborted) return;
    if (side.clock.monotonic() < at) return;
    const { ended, end } = createDeferred();
    this.running.set(peer, ended);
    this.retries.set(peer, {
      count: count + 1,
      at: side.clock.monotonic() + getExponentialDelayMs(count, RETRY_BACKOFF),
    });
    background.run('probing a volunteer', (signal) =>
      this.probe(volunteer, tool.version, signal).finally(() => {
        this.running.delete(peer);
        end();
        this.ends.tell();
      }),
    );
  }

  private async probe({ peer, name }: VolunteerRecord, toolVersion: string, signal: AbortSignal): Promise<void> {
    const { registry, trials, blobs, random } = this.deps;
    const file = await blobs.put(Readable.from([Buffer.from(PROBE_TEXT)]), { signal });
    const records = buildProbeRecords(randomHex(random, 8), toolVersion, file);
    const job = { account: PROBE_ACCOUNT, records, resources: RESOURCES, announcedMemoryMb: undefined };
    const inputs = { inputBlobs: {}, inputsDigest: undefined, mayDiscover: false };
    const result = await trials.run(peer, { ...job, ...inputs, name, attempt: 1, item: undefined }, signal);
    if (result === undefined) return;
    const files = Object.values(result.outcome.outputs).flatMap((output) => output.files);
    if (files.every(({ blob }) => blob === file.blob)) await registry.update(peer, () => ({ isProbed: true }));
    else await registry.suspend(peer, 'its copy of a test file differs from the original');
    this.retries.delete(peer);
  }
}

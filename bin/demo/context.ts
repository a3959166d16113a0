/**
 * State and helpers shared by the demo's chapters: the network, the simulated user and that user's data. Each chapter
 * is one file in chapters/, and builds on the state left by earlier chapters.
 */
import { join } from 'node:path';
import { sha256OfFile } from './hashes.js';
import type { DemoReporter } from './narrator.js';
import {
  DEMO_STOCKHOLM_CLIENT_SUBNET,
  type DemoInstitution,
  type DemoNetwork,
  type RunningDemoNode,
} from './network.js';
import type { DemoReport } from './report.js';
import { SimulatedUser } from './simulated-user.js';
import { eventually, pause } from './waits.js';

export interface DemoChapter {
  /** The chapter's id in the results table, such as "4 drain". */
  step: string;
  title: string;
  /** Returns the introduction that the guided tour prints before the chapter runs. */
  telling(scene: DemoContext): string;
  /** Returns the pages that the viewer can watch during the chapter. */
  look?(scene: DemoContext): string[];
  play(scene: DemoContext): Promise<void>;
}

/** Target times of the demo. A check fails only after four times its target, because machines may be busy. */
export const DEMO_TARGET_TIMES = { followAfterCrashMs: 15_000, waitForSafeMs: 60_000 };
export const DEMO_TIMEOUT_FACTOR = 4;
export const DEMO_ACCOUNT = { email: 'ada@example.org', username: 'ada', password: 'phage-lambda-48502' };
export const DEMO_RANDOM_FILE_BYTES = 200 * 2 ** 20;
const FOLLOW_MS = 60_000;

export class DemoContext {
  readonly visitor = new SimulatedUser('http://127.0.0.1', { from: DEMO_STOCKHOLM_CLIENT_SUBNET.address });
  /** The simulated user's account id. No demo chapter may change it, or lose `history` or the datasets in `hashes`. */
  account = '';
  history = '';
  readonly hashes = new Map<string, string>();
  /** Id of the workflow invocation that runs across several chapters. */
  invocation = '';
  /** The node killed in the crash chapter. `late` is the id of the dataset that only this node has. */
  dead: { id: string; place: DemoInstitution; late: string } | undefined;

  constructor(
    readonly network: DemoNetwork,
    readonly report: DemoReport,
    readonly narrator: DemoReporter,
    readonly folder: string,
  ) {}

  check(
    chapter: DemoChapter,
    checked: string,
    work: (count: (bytes: number) => void) => Promise<unknown>,
  ): Promise<void> {
    return this.report.check(chapter.step, checked, work);
  }

  /** Path of the large file of random bytes that the user uploads. Chapter 2 creates it. */
  get randomFile(): string {
    return join(this.folder, 'random.bin');
  }

  /** Returns the id and SHA-256 of the large dataset of random bytes. */
  async largest(): Promise<[dataset: string, sha256: string]> {
    const sha256 = await sha256OfFile(this.randomFile);
    const found = [...this.hashes].find(([, hash]) => hash === sha256);
    if (found === undefined) throw new Error('the large dataset is not known');
    return found;
  }

  /** Returns the node that currently serves the demo's simulated user, with its id. */
  home(): [id: string, node: RunningDemoNode] {
    return this.network.nodeAt(this.visitor.base);
  }

  /** Returns whichever of the demo nodes Freiburg and Melbourne is not serving the simulated user. */
  other(): RunningDemoNode {
    return this.network.node(this.home()[0] === 'freiburg' ? 'melbourne' : 'freiburg');
  }

  async allDownload(count: (bytes: number) => void): Promise<void> {
    const bar = this.narrator.progress('downloading');
    let done = 0;
    for (const [dataset, sha256] of this.hashes) {
      const progress = (bytes: number) => bar.update(done + bytes, Math.max(done + bytes, DEMO_RANDOM_FILE_BYTES));
      const got = await this.followed(() => this.visitor.download(dataset, progress));
      if (got.sha256 !== sha256) throw new Error(`dataset ${dataset} changed`);
      count(got.bytes);
      done += got.bytes;
    }
    bar.end();
  }

  async untilSafe(id: string): Promise<void> {
    const node = this.network.node(id);
    const bar = this.narrator.progress('copying to other holders');
    let wasAtRisk = false;
    await eventually('everything is safe', DEMO_TARGET_TIMES.waitForSafeMs * DEMO_TIMEOUT_FACTOR, async () => {
      const { accepted, atRisk, logEntriesAtRisk } = (await node.status()).copies;
      wasAtRisk ||= atRisk.bytes > 0;
      if (wasAtRisk) bar.update(accepted.bytes - atRisk.bytes, accepted.bytes);
      return accepted.objects > 0 && atRisk.objects === 0 && logEntriesAtRisk === 0;
    });
    bar.end();
  }

  /** Waits until exactly `count` nodes are alive and serving users. */
  serving(count: number, withinMs: number): Promise<void> {
    return eventually(`${count} nodes are serving`, withinMs, async () => {
      const peers = await this.network.peers();
      return peers.filter((peer) => peer.state === 'serving' && peer.presence === 'alive').length === count;
    });
  }

  /** Retries a request, following the user to a new home node after each failure, as follow.js does in the browser. */
  async followed<T>(work: () => Promise<T>, withinMs = FOLLOW_MS): Promise<T> {
    const until = performance.now() + withinMs;
    for (;;) {
      try {
        return await work();
      } catch (error) {
        if (performance.now() > until) throw error;
        await pause(200);
        // The coordinator may not have assigned a new home yet. The next iteration retries.
        await this.visitor.followHome(this.network.networkUrl, this.account).catch(() => {});
      }
    }
  }
}

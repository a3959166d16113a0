/** A user who keeps writing while processes come and go, and remembers every write that was acknowledged. */
import { expect } from 'vitest';
import { type GalaxyApiResponse, SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { pause } from '../../../bin/demo/waits.js';
import { eventually } from '../stand-alone.js';
import type { MixedNetwork } from './mixed-network.js';
import { hda } from './scenarios.js';
import type { CreatedResource, UpgradeTestUser } from './user.js';

const PAUSE_MS = 1000;
/** A round waits this many pauses for its job, so that a slow machine gets no growing backlog. */
const PAUSES_PER_ROUND_MAX = 10;

/** An acknowledged upload, and those of the following writes that were acknowledged too. */
interface Round {
  text: string;
  upload: string;
  /** The name that the upload was then given. */
  name?: string;
  /** The output of a job that copies the upload. */
  output?: string;
  /** The nodes that acknowledged the writes. */
  nodes: Set<string | undefined>;
}

export class WritingUser {
  private readonly rounds: Round[] = [];
  private readonly client: SimulatedUser;
  private isWriting = true;
  private readonly writing: Promise<void>;
  private lastFailure = 'none';

  /** Starts writing to the history. */
  constructor(
    private readonly network: MixedNetwork,
    readonly user: UpgradeTestUser,
    private readonly history: string,
  ) {
    this.client = new SimulatedUser(user.url);
    this.client.apiKey = user.key;
    this.writing = this.keepWriting();
  }

  async stop(): Promise<void> {
    this.isWriting = false;
    await this.writing;
  }

  /** Waits until one of the nodes has acknowledged all writes of a new round, and the round's job has succeeded. */
  async waitForWork(nodes: readonly string[] = this.network.nodes): Promise<void> {
    const first = this.rounds.length;
    const isAtNodes = (round: Round) => [...round.nodes].every((node) => nodes.includes(node ?? ''));
    await eventually(`${this.user.name} works at ${nodes.join(' or ')}`, async () => {
      for (const { output } of this.rounds.slice(first).filter(isAtNodes)) {
        if (output !== undefined && (await this.isOk(output))) return true;
      }
      throw new Error(`${this.rounds.length - first} new rounds; the last failure: ${this.lastFailure}`);
    });
  }

  /** Checks that every acknowledged upload and job has succeeded with the right content, and every rename holds. */
  async expectNothingLost(): Promise<void> {
    const { user } = this;
    for (const { text, upload, name, output } of this.rounds) {
      for (const id of output === undefined ? [upload] : [upload, output]) {
        // A node that has returned may still be handing in its last changes.
        await eventually(`${id} of "${text.trim()}" is back`, () => user.script.dataset(id));
        await user.waitUntilOk(id);
        expect(await user.read(id)).toBe(text);
      }
      if (name !== undefined) await expect.poll(() => user.script.dataset(upload)).toMatchObject({ name });
    }
  }

  private async isOk(dataset: string): Promise<boolean> {
    const response = await this.client.fetch(`${this.chooseUrl()}/api/datasets/${dataset}`);
    return response.status === 200 && response.json().state === 'ok';
  }

  private async keepWriting(): Promise<void> {
    for (let number = 0; this.isWriting; number++) {
      // A request may fail while a process is down. The user then cannot know its result, so none is expected.
      await this.writeRound(number).catch((error) => {
        this.lastFailure = String(error);
      });
      for (let pauses = 0; pauses < PAUSES_PER_ROUND_MAX; pauses++) {
        await pause(PAUSE_MS);
        const output = this.rounds.at(-1)?.output;
        if (output === undefined || (await this.isOk(output).catch(() => false))) break;
      }
    }
  }

  private async writeRound(number: number): Promise<void> {
    const nodes = new Set<string | undefined>();
    const write = async (method: string, path: string, json: object) => {
      const response: GalaxyApiResponse = await this.client.fetch(this.chooseUrl() + path, { method, json });
      if (response.status !== 200) throw new Error(`${method} ${path}: ${response.status} ${response.body}`);
      nodes.add(this.network.findServingNode(response));
      return response.json<Partial<CreatedResource>>().outputs?.[0]?.id ?? '';
    };
    const { history: history_id } = this;
    const text = `${this.user.name} ${number}\n`;
    const targets = [{ destination: { type: 'hdas' }, elements: [{ src: 'pasted', paste_content: text, ext: 'txt' }] }];
    const round: Round = { text, upload: await write('POST', '/api/tools/fetch', { history_id, targets }), nodes };
    this.rounds.push(round);
    const name = `renamed ${number}`;
    await write('PUT', `/api/histories/${history_id}/contents/${round.upload}`, { name });
    round.name = name;
    round.output = await write('POST', '/api/tools', {
      history_id,
      tool_id: 'cat1',
      inputs: { input1: hda(round.upload) },
    });
  }

  /** Returns the network's address, or while the coordinator is down that of a running node. */
  private chooseUrl(): string {
    const { network } = this;
    if (network.listRunning().includes('coordinator')) return network.demo.networkUrl;
    return network.urlOf(network.listRunningNodes()[0] ?? '');
  }
}

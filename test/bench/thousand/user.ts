/** A user with an API key, who knows the network's address alone: she submits, and looks at her list of jobs. */
import { z } from 'zod';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { Client, read } from './client.js';
import { TOOL } from './cluster.js';
import { JobBook } from './tally.js';

const made = z.object({ id: z.string() });
const submitted = z.object({ jobs: z.tuple([made]), outputs: z.tuple([made]) });
const list = z.array(z.object({ id: z.string(), state: z.string(), update_time: z.string() }));
const metrics = z.array(z.object({ name: z.string(), raw_value: z.string() }));
const contents = z.array(z.object({ id: z.string(), state: z.string(), peek: z.string().nullish() }));

/** Bounds of the benchmark's options: what `addressOf` can tell apart, and what one page of a list holds with room to spare. */
export const USERS_MAX = 5000;
export const JOBS_MAX = 200;
const LIST = '/api/jobs?limit=1000';

/** The gateway bounds the requests of each client address, and a thousand people do not sit at one machine. */
const addressOf = (number: number) => `127.5.${Math.floor(number / 250)}.${(number % 250) + 1}`;

export class User {
  readonly book = new JobBook();
  readonly setbacks = { refused: 0, unanswered: 0 };
  /** Why she gave up a submission, for each. */
  readonly givenUp: string[] = [];
  /** When she asked for the newest list that she got, by the monotonic clock. */
  lookedAt = Number.NEGATIVE_INFINITY;
  private readonly outputs = new Map<string, { dataset: string; mark: string }>();

  private constructor(
    private readonly client: Client,
    private readonly name: string,
    private readonly history: string,
  ) {}

  /** `admin` is at the node that becomes her home. */
  static async create(deps: { admin: Client; signal: AbortSignal }, number: number, url: string): Promise<User> {
    const name = `user${number}`;
    const account = { email: `${name}@example.org`, username: name, password: 'a password for the bench' };
    const { id } = await deps.admin.need(made, '/api/users', account);
    const key = await deps.admin.need(z.string(), `/api/users/${id}/api_key`, {});
    const client = new Client(deps, { url, key, localAddress: addressOf(number) });
    return new User(client, name, (await client.need(made, '/api/histories', { name })).id);
  }

  /** Each as soon as the one before is answered. */
  async submit(jobs: number, onAccepted: () => void): Promise<void> {
    for (let number = 0; number < jobs; number++) {
      const mark = `${this.name}-job${number}-end`;
      const json = { history_id: this.history, tool_id: TOOL, inputs: { mark } };
      const sentAt = systemClock.now();
      const reply = await this.client.insist('/api/tools', json, (kind) => this.setbacks[kind]++);
      if (reply.kind !== 'answered') {
        this.givenUp.push(`${this.name}: ${reply.why}`);
        continue;
      }
      const answer = read(submitted, '/api/tools', reply);
      this.book.accepted.set(answer.jobs[0].id, sentAt);
      this.outputs.set(answer.jobs[0].id, { dataset: answer.outputs[0].id, mark });
      onAccepted();
    }
  }

  async look(): Promise<void> {
    const askedAt = systemClock.monotonic();
    this.book.saw(await this.client.need(list, LIST));
    this.lookedAt = askedAt;
  }

  /** Her list once more, and of each job its start and its output. */
  async readAll(): Promise<void> {
    await this.look();
    const path = `/api/histories/${this.history}/contents?v=dev&keys=id,state,peek&limit=1000`;
    const datasets = new Map((await this.client.need(contents, path)).map((one) => [one.id, one]));
    for (const [job, { dataset, mark }] of this.outputs) {
      if (this.book.listed.get(job)?.state !== 'ok') continue;
      const start = (await this.client.need(metrics, `/api/jobs/${job}/metrics`)).find(
        ({ name }) => name === 'start_epoch',
      );
      const output = datasets.get(dataset);
      this.book.lastWords.set(job, {
        startedAt: start && Number(start.raw_value) * 1000,
        hasOutput: output?.state === 'ok' && (output.peek ?? '').includes(mark),
      });
    }
  }

  leave(): void {
    this.client.close();
  }
}

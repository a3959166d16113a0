/** A load test user, who submits jobs and polls the job list through the network address with an API key. */
import { z } from 'zod';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { parseApiOutcome, RetryingApiClient } from './client.js';
import { LOAD_TEST_TOOL_ID } from './cluster.js';
import { UserJobObservations } from './summary.js';

const created = z.object({ id: z.string() });
const submitted = z.object({ jobs: z.tuple([created]), outputs: z.tuple([created]) });
const list = z.array(z.object({ id: z.string(), state: z.string(), update_time: z.string() }));
const metrics = z.array(z.object({ name: z.string(), raw_value: z.string() }));
const contents = z.array(z.object({ id: z.string(), state: z.string(), peek: z.string().nullish() }));

/**
 * Limits for `--users` and `--jobs`: each user needs a distinct address, and a user's jobs must easily fit one list
 * page.
 */
export const LOAD_TEST_USERS_MAX = 5000;
export const JOBS_PER_TEST_USER_MAX = 200;
const LIST = '/api/jobs?limit=1000';

/** Returns a distinct loopback source address per user, because the gateway limits requests per client address. */
const addressOf = (number: number) => `127.5.${Math.floor(number / 250)}.${(number % 250) + 1}`;

export class LoadTestUser {
  readonly book = new UserJobObservations();
  readonly setbacks = { refused: 0, unanswered: 0 };
  /** The reason for each abandoned submission. */
  readonly givenUp: string[] = [];
  /** Monotonic time at which the latest job list was requested. */
  lookedAt = Number.NEGATIVE_INFINITY;
  private readonly outputs = new Map<string, { dataset: string; mark: string }>();
  private submissions = 0;

  private constructor(
    private readonly client: RetryingApiClient,
    private readonly name: string,
    readonly key: string,
    readonly history: string,
  ) {}

  /** Creates an account with an API key and a history. The node that `admin` is connected to becomes its home. */
  static async create(
    deps: { admin: RetryingApiClient; signal: AbortSignal },
    number: number,
    url: string,
  ): Promise<LoadTestUser> {
    const name = `user${number}`;
    const account = { email: `${name}@example.org`, username: name, password: 'a password for the bench' };
    const { id } = await deps.admin.need(created, '/api/users', account);
    const key = await deps.admin.need(z.string(), `/api/users/${id}/api_key`, {});
    const client = new RetryingApiClient(deps, { url, key, localAddress: addressOf(number) });
    return new LoadTestUser(client, name, key, (await client.need(created, '/api/histories', { name })).id);
  }

  /** Submits `jobs` jobs, each as soon as the previous response arrives. */
  async submit(jobs: number, onAccepted: () => void): Promise<void> {
    for (let number = 0; number < jobs; number++) {
      const mark = `${this.name}-job${this.submissions++}-end`;
      const json = { history_id: this.history, tool_id: LOAD_TEST_TOOL_ID, inputs: { mark } };
      const sentAt = systemClock.now();
      const reply = await this.client.insist('/api/tools', json, (kind) => this.setbacks[kind]++);
      if (reply.kind !== 'answered') {
        this.givenUp.push(`${this.name}: ${reply.why}`);
        continue;
      }
      const response = parseApiOutcome(submitted, '/api/tools', reply);
      this.book.accepted.set(response.jobs[0].id, sentAt);
      this.outputs.set(response.jobs[0].id, { dataset: response.outputs[0].id, mark });
      onAccepted();
    }
  }

  async look(): Promise<void> {
    const askedAt = systemClock.monotonic();
    this.book.saw(await this.client.need(list, LIST));
    this.lookedAt = askedAt;
  }

  /** Refreshes the job list, then reads each job's start time and output. */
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

/** One run of the privacy scenario: a standalone node, its users, and the values of the scenario's variables. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GalaxyApiClient, type GalaxyApiResponse } from '../../../bin/node-commands/api-client.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { type SpawnedProgram, spawnProgram } from '../processes.js';
import { fieldOf, UNFINISHED_JOB_STATES } from '../replay/player.js';
import type { ReplayStep } from '../replay/steps.js';
import { writeFolderTemplate } from '../source-templates.js';
import { buildNodeStartArguments, eventually, promoteTestUser, signUpTestUser } from '../stand-alone.js';
import { SCENARIO_TOOLS } from './secrets.js';

export interface ScenarioNodeOptions {
  folder: string;
  /** The loopback address of the node and of the scenario's web site. */
  host: string;
  variables: Record<string, string>;
}

const USERS = ['owner', 'other', 'admin'];
const UNFINISHED_JOBS = `/api/jobs?limit=1${UNFINISHED_JOB_STATES.map((state) => `&state=${state}`).join('')}`;

export class ScenarioNode {
  readonly variables: Map<string, string>;
  private readonly clients = new Map(['anonymous', ...USERS].map((name) => [name, new GalaxyApiClient('')]));
  private program: SpawnedProgram | undefined;

  constructor(private readonly options: ScenarioNodeOptions) {
    this.variables = new Map(Object.entries(options.variables));
  }

  /** Starts this version, or the release in `packageFolder`, on the run's data folder. */
  async start(packageFolder?: string): Promise<void> {
    await this.program?.stop();
    const { folder, host } = this.options;
    const tools = join(folder, 'tools');
    mkdirSync(tools, { recursive: true });
    for (const [name, text] of Object.entries(SCENARIO_TOOLS)) writeFileSync(join(tools, name), text);
    const settings = {
      // With one slot, jobs finish in the same order in both runs.
      'jobs.slots': 1,
      'tools.folders': [tools],
      'tools.userTools': 'everyone',
      'uploads.privateHosts': [host],
      // Earlier releases lack these options.
      ...(packageFolder === undefined && {
        'uploads.fileSourceTemplates': writeFolderTemplate(folder),
        'reuse.enabled': true,
      }),
    };
    const more = Object.entries(settings).flatMap(([option, value]) => [
      '--set',
      `${option}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
    ]);
    const args = buildNodeStartArguments({ folder: join(folder, 'node'), listen: host, more });
    const nodeFlags = ['--import', join(packageRoot(), 'dist/test/support/releases/print-routes.js')];
    this.program = spawnProgram('galaxy-node', args, { packageFolder, nodeFlags });
    const { url } = await this.program.ready;
    for (const client of this.clients.values()) client.base = url;
    if (!this.variables.has('owner')) await this.createUsers(url, packageFolder);
  }

  /** Returns the running node's routes, such as `GET /api/jobs/:id`. */
  listRoutes(): string[] {
    const lines = (this.program?.output ?? []).filter((line) => line.startsWith('route '));
    return lines
      .map((line) => line.split(' '))
      .flatMap(([, path, ...methods]) => methods.map((one) => `${one} ${path}`));
  }

  /** Sends a step's request, saves its variables, and waits for the jobs that it started. */
  async play(caller: string, step: ReplayStep): Promise<GalaxyApiResponse> {
    const response = await (step.until.length > 0 ? this.poll(caller, step) : this.send(caller, step));
    if (response.status >= 400) return response;
    for (const [variable, field] of step.saves) this.variables.set(variable, fieldOf(response, field) ?? '');
    if (step.method !== 'GET' && step.method !== 'HEAD' && caller !== 'anonymous') {
      const isIdle = async () => (await this.get<unknown[]>(caller, UNFINISHED_JOBS)).length === 0;
      await eventually(`the jobs of "${step.text}" have finished`, isIdle);
    }
    return response;
  }

  get<T>(caller: string, path: string): Promise<T> {
    return this.getClient(caller).api<T>(this.fill(path));
  }

  /** Replaces each `$variable` by its value. */
  fill(text: string): string {
    return text.replaceAll(/\$(\w+)/g, (_, name: string) => {
      const value = this.variables.get(name);
      if (!value) throw new Error(`No step has set $${name}, which is used in: ${text}`);
      return value;
    });
  }

  private poll(caller: string, step: ReplayStep): Promise<GalaxyApiResponse> {
    // Fail at once if a variable is missing.
    return eventually(this.fill(step.path), async () => {
      const response = await this.send(caller, step);
      if (step.until.every(([field, value]) => value.split('|').includes(fieldOf(response, field) ?? '')))
        return response;
      throw new Error(response.body.toString());
    });
  }

  private send(caller: string, { method, path, body, headers }: ReplayStep): Promise<GalaxyApiResponse> {
    const client = this.getClient(caller);
    return client.fetch(this.fill(path), {
      method,
      redirects: 0,
      headers: {
        origin: client.base,
        ...(body === undefined ? {} : { 'content-type': 'application/json' }),
        ...Object.fromEntries(headers),
      },
      ...(body === undefined ? {} : { body: Buffer.from(this.fill(body)) }),
    });
  }

  private getClient(caller: string): GalaxyApiClient {
    const client = this.clients.get(caller);
    if (client === undefined) throw new Error(`There is no caller "${caller}".`);
    return client;
  }

  private async createUsers(url: string, packageFolder: string | undefined): Promise<void> {
    for (const name of USERS) {
      const { visitor } = await signUpTestUser(url, name);
      const { id } = await visitor.whoAmI();
      const request = { method: 'POST', headers: { origin: url } };
      this.getClient(name).apiKey = await visitor.api<string>(`/api/users/${id}/api_key`, request);
      this.variables.set(name, id);
    }
    await promoteTestUser(join(this.options.folder, 'node'), 'admin', packageFolder);
  }
}

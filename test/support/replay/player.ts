/**
 * Replays recorded requests against real processes of one version: a standalone node, and a coordinator with one
 * member.
 */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { getLoopbackAddress } from '../../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DEMO_STOCKHOLM_CLIENT_SUBNET, DemoNetwork } from '../../../bin/demo/network.js';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { GalaxyApiClient, type GalaxyApiResponse } from '../../../bin/node-commands/api-client.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { spawnProgram } from '../processes.js';
import { readReleaseRecord } from '../releases/interface.js';
import { writeFolderTemplate } from '../source-templates.js';
import { buildNodeStartArguments, eventually, getTestPassword, promoteTestUser } from '../stand-alone.js';
import { FakeToolShed, readRepositoryFiles } from '../tool-shed.js';
import { type DownloadSite, startDownloadSite } from './download-site.js';
import type { ReplayStep } from './steps.js';

export const COORDINATOR_CALLERS = ['public', 'operator'];
const VARIABLE = /\$(\w+)/g;
const HOST = getLoopbackAddress(3, 71);
const USERS = ['owner', 'other', 'admin', 'curator'];
export const UNFINISHED_JOB_STATES = ['new', 'upload', 'waiting', 'queued', 'running', 'deleting'];

export interface ReplayedResponse {
  status: number;
  contentType: string | undefined;
  text: string;
}

export interface RequestReplayerOptions {
  folder: string;
  /** The release whose requests are sent. Only options that it has are used. */
  release: string;
  /** The built package that runs; this checkout by default. */
  packageFolder?: string;
}

export class RequestReplayer {
  private readonly clients = new Map<string, () => GalaxyApiClient>();
  private readonly variables = new Map<string, string>();
  private site: DownloadSite | undefined;
  private shed: FakeToolShed | undefined;

  constructor(private readonly options: RequestReplayerOptions) {}

  /** Starts the standalone node and the network. Their processes run until `killAllPrograms`. */
  async start(): Promise<void> {
    this.site = await startDownloadSite(HOST);
    this.variables.set('site', this.site.url);
    await this.startShed();
    await Promise.all([this.startNode(), this.startNetwork()]);
  }

  async stop(): Promise<void> {
    await this.site?.close();
    await this.shed?.stop();
  }

  /** The variables of a step that no earlier response has set. */
  missingVariables({ path, body, headers }: ReplayStep): string[] {
    const used = Array.from(`${path} ${body} ${headers}`.matchAll(VARIABLE), ([, name = '']) => name);
    return used.filter((name) => !this.variables.has(name));
  }

  /** Sends a step's request as each of its callers, and returns the responses by caller. */
  async play(step: ReplayStep): Promise<Map<string, ReplayedResponse>> {
    const responses = new Map<string, ReplayedResponse>();
    for (const caller of step.callers) {
      const response = await (step.until.length > 0 ? this.poll(caller, step) : this.send(caller, step));
      responses.set(caller, readResponse(response, step));
      if (step.method !== 'GET' && response.status < 400 && !step.leavesJobsQueued) await this.waitForJobs(caller);
      if (caller !== step.callers.at(-1)) continue;
      for (const [variable, field] of step.saves) {
        const value = fieldOf(response, field);
        if (value !== undefined) this.variables.set(variable, value);
      }
    }
    return responses;
  }

  /** Waits for a user's jobs, because later responses would otherwise depend on the machine's speed. */
  private async waitForJobs(caller: string): Promise<void> {
    const client = USERS.includes(caller) ? this.clients.get(caller)?.() : undefined;
    if (client === undefined) return;
    await eventually(`the jobs of ${caller} have finished`, async () => {
      const response = await client.fetch('/api/jobs');
      // The scenario ends by changing a password, which can revoke the API key.
      if (response.status !== 200) return true;
      return !response.json<{ state: string }[]>().some(({ state }) => UNFINISHED_JOB_STATES.includes(state));
    });
  }

  private poll(caller: string, step: ReplayStep): Promise<GalaxyApiResponse> {
    return eventually(step.text, async () => {
      const response = await this.send(caller, step);
      const isReached = ([field, pattern]: [string, string]) =>
        new RegExp(`^(${pattern})$`).test(fieldOf(response, field) ?? '');
      if (step.until.every(isReached)) return response;
      throw new Error(response.body.toString());
    });
  }

  private send(caller: string, step: ReplayStep): Promise<GalaxyApiResponse> {
    const client = this.clients.get(caller)?.();
    if (client === undefined) throw new Error(`There is no caller "${caller}".`);
    return sendReplayStep(client, step, this.variables);
  }

  private async startShed(): Promise<void> {
    this.shed = await FakeToolShed.start();
    const files = readRepositoryFiles(join(packageRoot(), 'test/data/replay-wrapper'));
    this.variables.set('shed', this.shed.url);
    this.variables.set('shedRevision', this.shed.publish('lab/pick_column', { files }));
  }

  private async startNode(): Promise<void> {
    const { packageFolder } = this.options;
    const folder = join(this.options.folder, 'node');
    const args = buildNodeStartArguments({ folder, listen: HOST, more: this.nodeSettings() });
    const { url } = await spawnProgram('galaxy-node', args, { packageFolder }).ready;
    // Use a new client for each request, so that no anonymous session cookie persists.
    this.clients.set('anonymous', () => new GalaxyApiClient(url));
    for (const name of USERS) {
      const browser = new SimulatedUser(url);
      await browser.signUp(`${name}@example.org`, name, getTestPassword(name));
      const { id } = await browser.whoAmI();
      const script = new GalaxyApiClient(url);
      script.apiKey = await browser.api<string>(`/api/users/${id}/api_key`, {
        method: 'POST',
        headers: { origin: url },
      });
      this.variables.set(name, id);
      this.clients.set(name, () => script);
      if (name === 'owner') this.clients.set('session', () => browser);
    }
    await promoteTestUser(folder, 'admin', packageFolder);
  }

  private nodeSettings(): string[] {
    const files = join(this.options.folder, 'files');
    mkdirSync(files, { recursive: true });
    writeFileSync(join(files, 'a.txt'), 'text\n');
    return buildKnownSettings(this.options.release, {
      'uploads.fileSourceTemplates': writeFolderTemplate(this.options.folder, files),
      'tools.userTools': 'everyone',
      'uploads.privateHosts': JSON.stringify([HOST]),
      'uploads.fileSources': JSON.stringify([{ id: 'files', label: 'Files', folder: files }]),
      ...(this.shed && { 'tools.sheds': JSON.stringify([this.shed.url]) }),
    });
  }

  private async startNetwork(): Promise<void> {
    const { folder, packageFolder } = this.options;
    const network = new DemoNetwork({ folder, logLevel: 'warn', port: 0, packageOf: () => packageFolder });
    await Promise.all([network.startCoordinator(), network.startNode('member', DEMO_INSTITUTIONS.uppsala)]);
    await network.join('member');
    this.variables.set('visitor', DEMO_STOCKHOLM_CLIENT_SUBNET.address);
    const operator = new GalaxyApiClient(network.networkUrl);
    this.clients.set('operator', () => operator);
    this.clients.set('public', () => new GalaxyApiClient(network.networkUrl));
    const link = (await sendControlCommand(network.folderOf('coordinator'), 'dashboard-link', {})) as { url: string };
    this.variables.set('secret', link.url.replace(/.*[#=/]/, ''));
  }
}

export function sendReplayStep(
  client: GalaxyApiClient,
  { method, path, body, headers }: ReplayStep,
  variables: ReadonlyMap<string, string | undefined>,
): Promise<GalaxyApiResponse> {
  const fill = (text: string) => text.replaceAll(VARIABLE, (_, name: string) => variables.get(name) ?? '');
  const hasBody = body !== undefined && method !== 'GET';
  return client.fetch(fill(path), {
    method,
    redirects: 0,
    headers: {
      origin: new URL(client.base).origin,
      ...(hasBody ? { 'content-type': 'application/json' } : {}),
      ...Object.fromEntries(headers.map(([name, value]) => [name, fill(value)])),
    },
    ...(hasBody ? { body: Buffer.from(fill(body)) } : {}),
  });
}

/** Returns the `--set` arguments for those of a node's settings that the release has. */
export function buildKnownSettings(release: string, settings: Record<string, string>): string[] {
  const known = readReleaseRecord(release, 'options');
  return Object.entries(settings)
    .filter(([option]) => `galaxy-node ${option}` in known)
    .flatMap(([option, value]) => ['--set', `${option}=${value}`]);
}

function readResponse({ status, headers, body }: GalaxyApiResponse, { contains }: ReplayStep): ReplayedResponse {
  if (contains === undefined || status !== 200)
    return { status, contentType: headers['content-type'], text: body.toString() };
  const text = JSON.stringify({ [contains]: gunzipSync(body).includes(contains) });
  return { status, contentType: 'application/json', text };
}

/**
 * Extracts a field from a JSON response or an HTML page's embedded JSON. `location` is the last segment of that header.
 */
export function fieldOf(response: GalaxyApiResponse, field: string): string | undefined {
  if (field === 'location') return response.headers.location?.split('/').at(-1);
  if (!response.headers['content-type']?.includes('json')) {
    return new RegExp(`"${field}":\\s*"([^"]+)"`).exec(response.body.toString())?.[1];
  }
  let value: unknown = response.json();
  for (const key of field.split('.')) value = (value as Record<string, unknown> | undefined)?.[key];
  return value == null ? undefined : String(value);
}

/**
 * An HTTP client that behaves like a user's browser: it opens pages, signs in and follows redirects. Used by the demo
 * and the end-to-end tests.
 */
import { createHash } from 'node:crypto';
import {
  type DatasetSummary,
  GalaxyApiClient,
  GalaxyApiRequestError,
  type GalaxyApiResponse,
} from '../node-commands/api-client.js';

export { type DatasetSummary, GalaxyApiRequestError, type GalaxyApiResponse };

export interface DemoInvocationApiResponse {
  id: string;
  state: string;
  steps: {
    id: string;
    order_index: number;
    jobs: { id: string; state: string }[];
    outputs: Record<string, { id: string }>;
  }[];
}

export class SimulatedUser extends GalaxyApiClient {
  /** Navigates to a page like a browser, and uses the final origin for later requests. */
  async open(path = '/'): Promise<GalaxyApiResponse> {
    const response = await this.fetch(path, {
      headers: {
        accept: 'text/html,application/xhtml+xml',
        'sec-fetch-mode': 'navigate',
        'sec-fetch-dest': 'document',
      },
    });
    this.base = new URL(response.url).origin;
    return response;
  }

  protected async csrf(): Promise<string> {
    const page = await this.open('/login/start');
    const token = /"session_csrf_token":\s*"([^"]+)"/.exec(page.body.toString('utf8'))?.[1];
    if (token === undefined) throw new GalaxyApiRequestError(page, 'the page contains no session_csrf_token');
    return token;
  }

  async signUp(email: string, username: string, password: string): Promise<GalaxyApiResponse> {
    const session_csrf_token = await this.csrf();
    return this.enter('/user/create', {
      email,
      username,
      password,
      confirm: password,
      subscribe: null,
      session_csrf_token,
    });
  }

  async signIn(login: string, password: string): Promise<GalaxyApiResponse> {
    const session_csrf_token = await this.csrf();
    return this.enter('/user/login', { login, password, redirect: null, session_csrf_token });
  }

  /**
   * Submits a sign-up or sign-in form. In a network, follows the returned `redirect`, which sets the coordinator's
   * cookie.
   */
  private async enter(path: string, json: object): Promise<GalaxyApiResponse> {
    const response = await this.fetch(path, { method: 'POST', json, headers: { origin: new URL(this.base).origin } });
    if (response.status >= 400) throw new GalaxyApiRequestError(response, path);
    const { redirect } = response.json<{ redirect?: string | null }>();
    if (redirect) await this.open(redirect);
    return response;
  }

  /** Looks up the account's home node and navigates there if it is ready, as follow.js does in the browser. */
  async followHome(networkUrl: string, account: string): Promise<void> {
    const response = await this.fetch(`${networkUrl}/api/network/home?to=/&account=${account}`, { timeoutMs: 5000 });
    const { ready, url } = response.json<{ ready: boolean; url: string }>();
    if (ready) await this.open(url);
  }

  whoAmI(): Promise<{ id: string; email: string; username: string }> {
    return this.api('/api/users/current');
  }

  currentHistory(): Promise<{ id: string; name: string }> {
    return this.api('/history/current_history_json');
  }

  async rename(history: string, name: string): Promise<void> {
    await this.api(`/api/histories/${history}`, { method: 'PUT', json: { name }, headers: this.originHeader() });
  }

  contents(history: string): Promise<DatasetSummary[]> {
    return this.api(`/api/histories/${history}/contents?v=dev&order=hid-asc&limit=1000`);
  }

  async paste(history: string, text: string, options: { name?: string; ext?: string } = {}): Promise<DatasetSummary> {
    const element = {
      src: 'pasted',
      paste_content: text,
      name: options.name ?? 'Pasted Entry',
      ext: options.ext ?? 'auto',
      dbkey: '?',
      space_to_tab: false,
      to_posix_lines: true,
    };
    const response = await this.api<{ outputs: DatasetSummary[] }>('/api/tools/fetch', {
      method: 'POST',
      json: {
        history_id: history,
        targets: [{ destination: { type: 'hdas' }, elements: [element] }],
        auto_decompress: true,
      },
      headers: this.originHeader(),
    });
    return response.outputs[0] as DatasetSummary;
  }

  async runTool(
    history: string,
    tool: string,
    inputs: Record<string, unknown>,
  ): Promise<{ outputs: DatasetSummary[]; jobs: { id: string }[] }> {
    return this.api('/api/tools', {
      method: 'POST',
      json: { history_id: history, tool_id: tool, inputs },
      headers: this.originHeader(),
    });
  }

  /** Creates a list collection from existing datasets, without copying them. */
  makeList(history: string, elements: readonly { name: string; id: string }[]): Promise<{ id: string }> {
    const element_identifiers = elements.map((one) => ({ ...one, src: 'hda' }));
    const kind = { name: 'all', collection_type: 'list', copy_elements: false };
    const json = { history_id: history, ...kind, element_identifiers };
    return this.api('/api/dataset_collections', { method: 'POST', json, headers: this.originHeader() });
  }

  /** Imports a workflow from the parsed content of a Galaxy workflow file. */
  importWorkflow(workflow: object): Promise<{ id: string }> {
    return this.api('/api/workflows', { method: 'POST', json: { workflow }, headers: this.originHeader() });
  }

  /** Invokes a workflow. `inputs` is keyed by input label. */
  runWorkflow(workflow: string, history: string, inputs: Record<string, unknown>): Promise<{ id: string }> {
    const json = { history_id: history, inputs_by: 'name', inputs };
    return this.api(`/api/workflows/${workflow}/invocations`, { method: 'POST', json, headers: this.originHeader() });
  }

  invocation(id: string): Promise<DemoInvocationApiResponse> {
    return this.api(`/api/invocations/${id}?step_details=true`);
  }

  /** Resumes an invocation that is waiting at a pause step. */
  async answerPause(invocation: string, step: string): Promise<void> {
    const path = `/api/invocations/${invocation}/steps/${step}`;
    await this.api(path, { method: 'PUT', json: { action: true }, headers: this.originHeader() });
  }

  /** Streams a dataset's content and returns its SHA-256 and size. */
  async download(id: string, progress?: (bytes: number) => void): Promise<{ sha256: string; bytes: number }> {
    const url = new URL(`/api/datasets/${id}/display?to_ext=data`, this.base);
    const message = await this.stream(url, 'GET', {}, undefined, this.options.timeoutMs ?? 60_000);
    const hash = createHash('sha256');
    let bytes = 0;
    for await (const chunk of message as AsyncIterable<Buffer>) {
      hash.update(chunk);
      bytes += chunk.length;
      progress?.(bytes);
    }
    if (message.statusCode !== 200) throw new Error(`download of ${id}: status ${message.statusCode}`);
    return { sha256: hash.digest('hex'), bytes };
  }
}

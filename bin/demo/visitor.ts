/**
 * A user with a browser's habits and no browser: opens pages, signs in, and goes where they lead her. The demo's biologist,
 * and the end-to-end tests'.
 */
import { createHash } from 'node:crypto';
import { type Answer, ApiClient, type DatasetSummary, RequestFailed } from '../node-commands/api-client.js';

export { type Answer, type DatasetSummary, RequestFailed };

export interface InvocationPage {
  id: string;
  state: string;
  steps: {
    id: string;
    order_index: number;
    jobs: { id: string; state: string }[];
    outputs: Record<string, { id: string }>;
  }[];
}

export class Visitor extends ApiClient {
  /** Opens a page as a browser does and stays where it led. */
  async open(path = '/'): Promise<Answer> {
    const answer = await this.fetch(path, {
      headers: {
        accept: 'text/html,application/xhtml+xml',
        'sec-fetch-mode': 'navigate',
        'sec-fetch-dest': 'document',
      },
    });
    this.base = new URL(answer.url).origin;
    return answer;
  }

  private async csrf(): Promise<string> {
    const page = await this.open('/login/start');
    const token = /"session_csrf_token":\s*"([^"]+)"/.exec(page.body.toString('utf8'))?.[1];
    if (token === undefined) throw new RequestFailed(page, 'the page holds no session_csrf_token');
    return token;
  }

  async signUp(email: string, username: string, password: string): Promise<Answer> {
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

  async signIn(login: string, password: string): Promise<Answer> {
    const session_csrf_token = await this.csrf();
    return this.enter('/user/login', { login, password, redirect: null, session_csrf_token });
  }

  /** Sign-up and sign-in answer with a `redirect` in a network: the way through the coordinator that sets its cookie. */
  private async enter(path: string, json: object): Promise<Answer> {
    const answer = await this.fetch(path, { method: 'POST', json, headers: { origin: new URL(this.base).origin } });
    if (answer.status >= 400) throw new RequestFailed(answer, path);
    const { redirect } = answer.json<{ redirect?: string | null }>();
    if (redirect) await this.open(redirect);
    return answer;
  }

  /** What follow.js does in the page: asks the network's address for the home, and takes the window there when it is ready. */
  async followHome(networkUrl: string, account: string): Promise<void> {
    const answer = await this.fetch(`${networkUrl}/api/network/home?to=/&account=${account}`, { timeoutMs: 5000 });
    const { ready, url } = answer.json<{ ready: boolean; url: string }>();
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
    const made = await this.api<{ outputs: DatasetSummary[] }>('/api/tools/fetch', {
      method: 'POST',
      json: {
        history_id: history,
        targets: [{ destination: { type: 'hdas' }, elements: [element] }],
        auto_decompress: true,
      },
      headers: this.originHeader(),
    });
    return made.outputs[0] as DatasetSummary;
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

  /** A collection of datasets that stay where they are. */
  makeList(history: string, elements: readonly { name: string; id: string }[]): Promise<{ id: string }> {
    const element_identifiers = elements.map((one) => ({ ...one, src: 'hda' }));
    const kind = { name: 'all', collection_type: 'list', copy_elements: false };
    const json = { history_id: history, ...kind, element_identifiers };
    return this.api('/api/dataset_collections', { method: 'POST', json, headers: this.originHeader() });
  }

  /** `workflow`: a file of Galaxy's, read. */
  importWorkflow(workflow: object): Promise<{ id: string }> {
    return this.api('/api/workflows', { method: 'POST', json: { workflow }, headers: this.originHeader() });
  }

  /** `inputs`: by their labels. */
  runWorkflow(workflow: string, history: string, inputs: Record<string, unknown>): Promise<{ id: string }> {
    const json = { history_id: history, inputs_by: 'name', inputs };
    return this.api(`/api/workflows/${workflow}/invocations`, { method: 'POST', json, headers: this.originHeader() });
  }

  invocation(id: string): Promise<InvocationPage> {
    return this.api(`/api/invocations/${id}?step_details=true`);
  }

  /** The invocation goes on after the pause. */
  async answerPause(invocation: string, step: string): Promise<void> {
    const path = `/api/invocations/${invocation}/steps/${step}`;
    await this.api(path, { method: 'PUT', json: { action: true }, headers: this.originHeader() });
  }

  /** SHA-256 and size of a download, streamed. */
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

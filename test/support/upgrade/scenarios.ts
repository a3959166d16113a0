/** Steps that the upgrade tests of several releases share. */
import { eventually } from '../stand-alone.js';
import type { MixedNetwork } from './mixed-network.js';
import type { UpgradeTestUser } from './user.js';

export const hda = (id: string) => ({ src: 'hda', id });

/** Starts a workflow that waits at a pause, and returns a function that resumes it and waits for its result. */
export async function startPausedWorkflow(user: UpgradeTestUser, history: string, input: string) {
  const workflow = await user.script.importWorkflow({
    class: 'GalaxyWorkflow',
    label: 'after a pause',
    inputs: { text: 'data' },
    outputs: { copy: { outputSource: 'cat/out_file1' } },
    steps: { wait: { type: 'pause', in: { input: 'text' } }, cat: { tool_id: 'cat1', in: { input1: 'wait/output' } } },
  });
  const run = { history_id: history, inputs: { 0: hda(input) }, inputs_by: 'step_index' };
  const { id } = await user.post(`/api/workflows/${workflow.id}/invocations`, run);
  const resume = async () => {
    const position = (await user.script.contents(history)).length;
    await user.script.answerPause(id, (await user.script.invocation(id)).steps[1]?.id ?? '');
    const copy = await eventually(
      'the step has its output',
      async () => (await user.script.contents(history))[position],
    );
    await user.waitUntilOk(copy.id);
  };
  return { workflow: workflow.id, resume };
}

/** A library that is open to one user at a time, with one dataset. Copies of that dataset are controlled. */
export class RestrictedLibrary {
  static readonly CONTENT = 'genotypes\n';

  private constructor(
    private readonly curator: UpgradeTestUser,
    private readonly id: string,
    private readonly dataset: string,
  ) {}

  static async create(curator: UpgradeTestUser, reader: UpgradeTestUser): Promise<RestrictedLibrary> {
    const { id, root_folder_id: folder } = await curator.post('/api/libraries', { name: 'Cohort' });
    const source = await curator.upload(await curator.createHistory('cohort'), RestrictedLibrary.CONTENT);
    const dataset = await curator.post(`/api/folders/${folder}/contents`, { from_hda_id: source });
    const library = new RestrictedLibrary(curator, id, dataset.id);
    await library.admitOnly(reader);
    return library;
  }

  async admitOnly({ script }: UpgradeTestUser): Promise<void> {
    const permissions = { action: 'set_permissions', access_ids: [(await script.whoAmI()).id] };
    await this.curator.post(`/api/libraries/${this.id}/permissions`, permissions);
  }

  async copyTo(user: UpgradeTestUser, history: string): Promise<string> {
    return (await user.post(`/api/histories/${history}/contents`, { source: 'library', content: this.dataset })).id;
  }
}

/** The histories of a user of Uppsala, which expire within seconds once the user has seen their notice. */
export class ExpiringHistories {
  constructor(readonly user: UpgradeTestUser) {}

  setRule(network: MixedNetwork): Promise<void> {
    const rule = ['--user', this.user.name, '--expire-unused', '6s', '--notice', '5s'];
    return network.runOwnCommand('uppsala', ['cleanup', 'set', ...rule]);
  }

  /** Listing histories does not count as using them. */
  async isListed(history: string): Promise<boolean> {
    return JSON.stringify(await this.user.script.api('/api/histories')).includes(history);
  }

  waitForNotice(previous?: string): Promise<string> {
    return eventually('there is a new notice', async () => {
      const notices = await this.user.script.api<{ id: string }[]>('/api/cleanup/notices');
      return notices.find(({ id }) => id !== previous)?.id;
    });
  }

  async dismiss(notice: string): Promise<void> {
    await this.user.script.fetch(`/api/notifications/${notice}`, { method: 'PUT', json: { seen: true } });
  }

  async waitForExpiry(history: string): Promise<void> {
    await eventually('the history has expired', async () => !(await this.isListed(history)));
  }

  /** Stores a history that has expired, and one whose notice the user has yet to see. */
  async store(network: MixedNetwork): Promise<{ expired: string; expiring: string; notice: string }> {
    const expired = await this.user.createHistory('expired');
    await this.setRule(network);
    const first = await this.waitForNotice();
    await this.dismiss(first);
    const expiring = await this.user.createHistory('expiring');
    await this.user.script.api(`/api/histories/${expiring}`);
    await this.waitForExpiry(expired);
    return { expired, expiring, notice: await this.waitForNotice(first) };
  }
}

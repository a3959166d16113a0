/**
 * Gives every institution a writable file source with the same id and a folder of its own. Users store its URIs, and use
 * them wherever their account is later. The name of each export and import says which institution the user meant.
 */
import { mkdirSync, readdirSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
// A node loads this on demand, and simulated time would not wait for that.
import '../../node/data/file-sources/configured/conf-file.js';
import { BUNDLED_TOOLS_FOLDER } from '../../node/toolbox/toolbox.js';
import { getDatasetContent } from '../../protocol/account/records.js';
import type { SimUserActivity } from './activities/activity.js';
import { InvariantViolation, requireSingleHomeNode } from './checks.js';
import { computeTextBlobId } from './executor.js';
import { SimUnavailableError } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import type { SimRandom } from './random.js';
import type { SimResearcher } from './researcher.js';
import { requireSuccessBody } from './web.js';
import type { SimCluster } from './world.js';

export const ONE_PLACE = 'a name means one place';
/** The routes that the nodes must serve. */
export const SAME_ID_ROUTES =
  /^\/api\/(remote_files\/plugins|tools\/fetch|workflows(\/:\w+\/invocations)?|histories(\/:\w+\/(write_store|materialize))?)$/;
export const STORED_URI_USES = ['workflow', 'archive', 'import', 'deferred'] as const;

const SOURCE_ID = 'results';
const MEANT = 'meant-for-';
const SAMPLE = 'sample.txt';

/** A source's URI as a listing gave it, and the items in which a user has stored it. */
export interface StoredUri {
  root: string;
  institution: string;
  history: string;
  deferred: string;
  workflow: string;
}

export class SameIdSources implements SimUserActivity {
  private readonly folders = new Map<string, string>();
  private readonly stored = new Map<SimResearcher, StoredUri[]>();
  private count = 0;

  /** Must be constructed before the nodes start. Nodes that are added later get the source too. */
  constructor(
    private readonly world: SimCluster,
    private readonly chance: SimRandom,
  ) {
    world.forEveryNode((node) => this.configure(node));
  }

  /** Uses a stored URI in a random way. A refusal is only traced. */
  async act(user: SimResearcher): Promise<void> {
    const known = this.chance.pick(this.stored.get(user) ?? []);
    const stored = known === undefined || this.chance.is(0.2) ? await this.store(user) : known;
    await this.use(user, stored, this.chance.pick(STORED_URI_USES) ?? 'workflow');
  }

  /** Chooses the source of the user's present home, and stores its URI in a deferred dataset and a workflow. */
  async store(user: SimResearcher): Promise<StoredUri> {
    const listing = await user.call('GET', '/api/remote_files/plugins');
    const offered = requireSuccessBody<{ id: string; uri_root: string; label: string }[]>(listing);
    const source = offered.find(({ id }) => id === SOURCE_ID);
    if (source === undefined) throw new SimUnavailableError(`${listing.node.name} offers no file source`);
    const { id: history } = requireSuccessBody(await user.call('POST', '/api/histories', { name: 'transfers' }));
    const place = { root: source.uri_root, institution: source.label, history };
    const deferred = await addDataset(user, history, { ...describeSample(place), deferred: true });
    const workflow = buildExportWorkflow(getTargetFolder(place));
    const { id } = requireSuccessBody(await user.call('POST', '/api/workflows', { workflow }));
    const stored = { ...place, deferred, workflow: id };
    this.stored.set(user, [...(this.stored.get(user) ?? []), stored]);
    return stored;
  }

  /** Requests a transfer, and does not wait for it. */
  async use(user: SimResearcher, stored: StoredUri, how: (typeof STORED_URI_USES)[number]) {
    const { history, deferred, workflow } = stored;
    const name = `${user.name}-${++this.count}`;
    this.world.trace.step(`${user.name} uses ${stored.root} of ${stored.institution} for: ${how}`);
    switch (how) {
      case 'import':
        return requestFetch(user, history, describeSample(stored));
      case 'deferred':
        return user.call('POST', `/api/histories/${history}/materialize`, { source: 'hda', content: deferred });
      case 'archive': {
        const body = { target_uri: `${getTargetFolder(stored)}/${name}.tar`, model_store_format: 'tar' };
        return user.call('POST', `/api/histories/${history}/write_store`, body);
      }
      case 'workflow': {
        const id = await addDataset(user, history, { src: 'pasted', paste_content: `${name}\n`, name, ext: 'txt' });
        const body = { history_id: history, inputs: { 0: { src: 'hda', id } } };
        return user.call('POST', `/api/workflows/${workflow}/invocations`, body);
      }
    }
  }

  /** Checks the exports of all users, including erased ones, and the imports of this one. */
  async check(user: SimResearcher): Promise<void> {
    for (const institution of this.folders.keys()) {
      const stray = this.listExports(institution).find((path) => !path.startsWith(`${MEANT}${institution}/`));
      if (stray !== undefined) throw new InvariantViolation(ONE_PLACE, `the folder of ${institution} has ${stray}`);
    }
    for (const { name, blob } of await this.listImports(user)) {
      if (blob === computeTextBlobId(`${name}\n`)) continue;
      throw new InvariantViolation(ONE_PLACE, `the dataset ${name} of ${user.name} has another institution's file`);
    }
  }

  /** Returns the paths of the files that have arrived in an institution's folder. */
  listExports(institution: string): string[] {
    const paths = readdirSync(this.folders.get(institution) ?? '', { recursive: true, encoding: 'utf8' });
    return paths.filter((path) => /\/.*\.(?:txt|tar)$/.test(path)).sort();
  }

  /** Returns the user's successful imports. */
  async listImports(user: SimResearcher): Promise<{ name: string; blob: string }[]> {
    const { account } = user;
    if (account === undefined) return [];
    const home = await requireSingleHomeNode(this.world, user);
    const view = await home.ask(({ log }) => log.view(account));
    return [...view.list('dataset')].flatMap((record) => {
      const content = record.name.startsWith(MEANT) ? getDatasetContent(view, record) : undefined;
      return content?.state === 'ok' ? content.files.map(({ blob }) => ({ name: record.name, blob })) : [];
    });
  }

  private configure({ institution, options, toolFolders }: NodeMachine): void {
    const root = join(this.world.folder, 'sources', institution);
    options['uploads.fileSourcesConf'] = `${root}.yml`;
    options['tools.folders'] = [...toolFolders, join(BUNDLED_TOOLS_FOLDER, 'send_data', 'export_remote.xml')];
    if (this.folders.has(institution)) return;
    this.folders.set(institution, root);
    mkdirSync(root, { recursive: true });
    const source = { type: 'posix', id: SOURCE_ID, label: institution, root, writable: true };
    writeFileSync(`${root}.yml`, JSON.stringify([source]));
    writeFileSync(join(root, SAMPLE), `${MEANT}${institution}\n`);
    // An import waits for a file that has just changed, so the real time must not show.
    utimesSync(join(root, SAMPLE), 0, 0);
  }
}

type Place = Pick<StoredUri, 'root' | 'institution'>;

function getTargetFolder({ root, institution }: Place): string {
  return `${root}/${MEANT}${institution}`;
}

function describeSample({ root, institution }: Place) {
  return { src: 'url', url: `${root}/${SAMPLE}`, name: MEANT + institution, ext: 'txt' };
}

function requestFetch(user: SimResearcher, history: string, element: object) {
  const targets = [{ destination: { type: 'hdas' }, elements: [element] }];
  return user.call('POST', '/api/tools/fetch', { history_id: history, targets });
}

async function addDataset(user: SimResearcher, history: string, element: object): Promise<string> {
  return requireSuccessBody<{ outputs: [{ id: string }] }>(await requestFetch(user, history, element)).outputs[0].id;
}

function buildExportWorkflow(target: string) {
  const state = { export_type: { export_type_selector: 'datasets_auto' }, d_uri: target };
  const send = { tool_id: 'export_remote', state, in: { 'export_type|infiles': 'result' } };
  return { class: 'GalaxyWorkflow', label: 'nightly', inputs: { result: 'data' }, steps: { send } };
}

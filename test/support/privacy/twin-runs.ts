/**
 * Runs the privacy scenario on two nodes, with different secrets, and collects the responses to other users that
 * differ. test/data/README.md describes the scenario's files.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../../protocol/runtime/package.js';
import { killAllPrograms, scratchFolder } from '../processes.js';
import type { DownloadSite } from '../replay/download-site.js';
import { parseReplayStep, parseScenario, type ReplayStep } from '../replay/steps.js';
import { findDifferences } from './differences.js';
import { buildRouteSteps, createRouteFinder, isConclusive, selectRelevantRoutes } from './route-walk.js';
import { ScenarioNode } from './scenario-node.js';
import { SECRETS_BY_RUN, startScenarioSite } from './secrets.js';

/** A job's metrics, which are its times, and the digest of a BioCompute Object, which contains times. */
const TIME_FIELD = /(\/metrics: body|\.job_metrics)\[\]\.(raw_)?value$|\/biocompute(\/download)?: body\.etag$/;
/** Lists whose default order is by time. */
const LIST_BY_TIME = /^\/api\/(datasets|jobs|storage\/.*)(\?(?!.*order=)|$)/;
/** Stands for each variable whose name begins with the word. Addresses, as in `owner@example.org`, do not match. */
const KIND = /(?<!\w)@([a-z]+)/;
const SHOWN_CHARS_MAX = 120;
const SHOWN_FIELDS_MAX = 3;

type Listed = { id: string; hid: number; history_content_type: string; creating_job?: string; elements?: Listed[] };

/** A short job has this metric only if it lasted until a sample. */
const MEMORY_PEAK = /,\{"plugin":"cgroup","name":"memory\.peak"[^}]*\}/g;

function withoutMemoryPeaks<T extends { body: Buffer }>(response: T): T {
  if (!response.body.includes('"memory.peak"')) return response;
  return { ...response, body: Buffer.from(response.body.toString().replace(MEMORY_PEAK, '')) };
}

export function readScenarioSteps(name: string): ReplayStep[] {
  return parseScenario(readFileSync(join(packageRoot(), `test/data/privacy/${name}.txt`), 'utf8'));
}

export class TwinRuns {
  private readonly nodes: ScenarioNode[] = [];
  private scratch: ReturnType<typeof scratchFolder> | undefined;
  private site: DownloadSite | undefined;
  /** The first example of each leak, by route and field. */
  private readonly leaks = new Map<string, string>();
  private readonly coveredRoutes = new Set<string>();
  private findRoute: ReturnType<typeof createRouteFinder> | undefined;

  constructor(private readonly host: string) {}

  /** Starts both nodes with this version, or with the release in `packageFolder`. Running nodes are stopped first. */
  async start(packageFolder?: string): Promise<void> {
    if (this.site === undefined) {
      this.scratch = scratchFolder('galaxy-twins-');
      this.site = await startScenarioSite(this.host);
      const site = { site: this.site.url, siteAddress: new URL(this.site.url).host };
      for (const [index, secrets] of SECRETS_BY_RUN.entries()) {
        const folder = join(this.scratch.path, `run-${index}`);
        this.nodes.push(new ScenarioNode({ folder, host: this.host, variables: { ...secrets, ...site } }));
      }
    }
    await Promise.all(this.nodes.map((node) => node.start(packageFolder)));
  }

  async close(): Promise<void> {
    await killAllPrograms();
    await this.site?.close();
    this.scratch?.remove();
  }

  /** Plays steps of the owner's part, in which every request must succeed. */
  async prepare(steps: readonly ReplayStep[]): Promise<void> {
    for (const step of steps) {
      for (const { status, body } of await this.play(step.callers[0] as string, step)) {
        if (status >= 400) throw new Error(`${step.text}\nfailed with ${status}: ${body}`);
      }
    }
  }

  /** Reads everything as the other users, lets them copy and change what they can, and then reads their copies. */
  async explore(): Promise<void> {
    await this.nameItems('owner');
    const walk = this.listRoutes().flatMap(buildRouteSteps);
    const reads = [...walk.filter(({ method }) => method === 'GET'), ...readScenarioSteps('reads')];
    const owned = this.listVariables();
    for (const step of reads) await this.compareEach(step, owned);
    const writes = [...readScenarioSteps('actions'), ...walk.filter(({ method }) => method !== 'GET')];
    for (const step of writes) await this.compareEach(step, owned);
    await this.nameItems('other');
    const copies = this.listVariables().filter((name) => !owned.includes(name));
    for (const step of reads.filter(({ text }) => KIND.test(text) || !text.includes('$'))) {
      await this.compareEach({ ...step, callers: ['other'] }, copies);
    }
  }

  /** Returns a line for each route and field that differed, with the reader, the request and both values. */
  listLeaks(): string[] {
    return [...this.leaks].map(([where, example]) => `${where} ${example}`).sort();
  }

  /** Returns the routes whose responses have proved nothing. */
  listUncoveredRoutes(): string[] {
    return this.listRoutes().filter((route) => !this.coveredRoutes.has(route));
  }

  /** Sends a request to both nodes. */
  play(caller: string, step: ReplayStep) {
    return Promise.all(this.nodes.map((node) => node.play(caller, step)));
  }

  private listVariables(): string[] {
    return [...(this.nodes[0]?.variables.keys() ?? [])];
  }

  private listRoutes(): string[] {
    return selectRelevantRoutes(this.nodes[0]?.listRoutes() ?? []);
  }

  private async compareEach(step: ReplayStep, variables: readonly string[]): Promise<void> {
    const [placeholder, kind = ''] = KIND.exec(step.text) ?? [];
    if (placeholder === undefined) return this.compare(step);
    for (const name of variables.filter((one) => one.startsWith(kind))) {
      const text = step.text.replaceAll(placeholder, () => `$${name}`);
      await this.compareEach({ ...parseReplayStep(text), callers: step.callers }, variables);
    }
  }

  private async compare(step: ReplayStep): Promise<void> {
    this.findRoute ??= createRouteFinder(this.nodes[0]?.listRoutes() ?? []);
    const route = this.findRoute(step);
    if (route === undefined) throw new Error(`No route serves this step: ${step.text}`);
    for (const caller of step.callers) {
      const responses = (await this.play(caller, step)).map(withoutMemoryPeaks);
      if (caller === 'other' && isConclusive(step, responses[0]?.status ?? 500)) this.coveredRoutes.add(route);
      const found = await findDifferences(responses, { ignoresOrder: LIST_BY_TIME.test(step.path) });
      const differences = found.filter(({ field }) => !TIME_FIELD.test(`${route}: ${field}`));
      for (const { field, values } of differences.slice(0, SHOWN_FIELDS_MAX)) {
        const where = `${route}: ${field}`;
        if (this.leaks.has(where)) continue;
        const [first, second] = values.map((value) => JSON.stringify(value)?.slice(0, SHOWN_CHARS_MAX));
        this.leaks.set(where, `is ${first} or ${second} for "${caller}" at ${step.path} ${step.body ?? ''}`.trim());
      }
    }
  }

  /**
   * Gives a variable to each of a user's items that has none, such as a hidden download, because ids can be enumerated.
   * `hda_7_historyOpen` is the dataset with the number 7, and `run_7_historyOpen` its job. To save time, such items get
   * only the requests that ask for their kinds, whereas those that the scenario chose get every route.
   */
  private async nameItems(user: string): Promise<void> {
    const nameAll = async (node: ScenarioNode) => {
      const name = (variable: string, id: string) => {
        const known = [...node.variables].find(([, value]) => value === id)?.[0];
        if (known === undefined) node.variables.set(variable, id);
        return known ?? variable;
      };
      const list = (path: string) => node.get<Listed[]>(user, path);
      for (const [index, { id }] of (await list('/api/histories?order=create_time-asc')).entries()) {
        const history = name(`history_${index}_${user}`, id);
        for (const item of await list(`/api/histories/${id}/contents?details=all`)) {
          const place = `${item.hid}_${history}`;
          const kind = item.history_content_type === 'dataset' ? 'hda' : 'hdca';
          const isChosen = !name(`${kind}_${place}`, item.id).startsWith(kind);
          if (isChosen && item.elements?.[0]) name(`element_${place}`, item.elements[0].id);
          if (item.creating_job) name(`${isChosen ? 'job' : 'run'}_${place}`, item.creating_job);
        }
      }
    };
    await Promise.all(this.nodes.map(nameAll));
  }
}

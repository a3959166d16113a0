/** A user of a random world. She also has an API key, and her requests wait for a second holder as the API's do. */
import { LOG_NAMESPACE } from '../../protocol/log/namespaces.js';
import { getNodeNumberFromId } from '../../protocol/wire/ids.js';
import type { Chance } from './chance.js';
import { Broken, homeOf } from './checks.js';
import { blobOf } from './executor.js';
import { Gone } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import { User, type Work } from './user.js';
import { bodyOf, type Response, type Web } from './web.js';
import type { World } from './world.js';

const SECOND_HOLDER = 'an acknowledged write has a second holder';

export class Researcher extends User {
  isAdmin = false;
  /** Blobs that no other user has. */
  readonly ownBlobs = new Set<string>();
  private key: string | undefined;

  constructor(
    name: string,
    world: World,
    private readonly web: Web,
    chance: Chance,
  ) {
    super(name, world, chance);
  }

  get isReady(): boolean {
    return this.key !== undefined;
  }

  /** Undefined if she tried to sign up at several institutions, since any of the attempts may have counted. */
  get institution(): string | undefined {
    return this.account !== undefined && this.triedInstitutions.size === 1 ? [...this.triedInstitutions][0] : undefined;
  }

  /** Gets an account, a history and a key. After a refusal, the next call continues. */
  async getReady(at?: NodeMachine): Promise<void> {
    if (this.account === undefined) await this.signUp(at);
    if (this.account === undefined) return;
    if (this.memory.histories.size === 0) await this.newHistory();
    this.key = await this.ask('makes an API key', ({ accounts }, account) => accounts.keys.create(account));
  }

  /** Uploads a new file into one of her histories. */
  async uploadAnywhere(at?: NodeMachine): Promise<void> {
    const history = this.chance.pick([...this.memory.histories.keys()]);
    if (history !== undefined) await this.upload(history, undefined, at);
  }

  override async upload(history: string, common?: string, at?: NodeMachine): Promise<void> {
    const text = common ?? this.newText();
    if (common === undefined) this.ownBlobs.add(blobOf(text));
    await super.upload(history, text, at);
  }

  /** One of her own uploads, which she will then never purge. */
  pickInput(): { dataset: string; history: string } | undefined {
    const [dataset, upload] =
      this.chance.pick([...this.memory.uploads].filter(([, { text }]) => this.ownBlobs.has(blobOf(text)))) ?? [];
    if (dataset === undefined || upload === undefined) return undefined;
    this.inputs.add(dataset);
    return { dataset, history: upload.history };
  }

  /** Sends a request to the API of her home. */
  call(method: string, path: string, body?: object): Promise<Response> {
    return this.ask('has a response', async (parts, account, node) => {
      const response = await this.callAt(node, method, path, body);
      // A node that proxies reports a move, or a missing gateway, with 503.
      const hasLeft = response.status === 503 && !parts.accounts.isHome(account);
      // 410: the account moved during the request. 401: her new home does not have the entry of her key yet.
      if (hasLeft || response.status === 410 || response.status === 401)
        throw new Gone(`${node.name} responds ${response.status}`);
      return response;
    });
  }

  async callAt(
    node: NodeMachine,
    method: string,
    path: string,
    body?: object,
    key = this.key ?? '',
  ): Promise<Response> {
    const request = `${method} ${path}`;
    // A node proxies the request if her account has just left it.
    let answeredBy = node;
    const onNode = (header: string) => {
      answeredBy = this.world.nodes.find(({ key }) => header.includes(key.peerId)) ?? node;
    };
    const response = await this.web.call(method, path, { key, body, at: node, onNode });
    const what = `${this.name} gets ${response.status} for ${request} at ${node.name}`;
    this.world.trace.step(what);
    if (response.status === 500 && node.isServing)
      this.world.watch.report(new Broken('everybody is served', what, [node.name]));
    return { ...response, request, node: answeredBy };
  }

  /**
   * Whether a 503 hides an item as well as a 404 does. The node that made the item must be lost and not revoked, so that
   * changes of hers may wait there, and an id of that node that does not exist must get the same answer.
   */
  async isAnsweredAsUnknown({ request, status, body, node }: Response, id: string): Promise<boolean> {
    if (status !== 503) return false;
    const { coordinator, nodes } = this.world;
    const maker = coordinator.parts.registry
      .list()
      .find(({ record }) => record.nodeNumber === getNodeNumberFromId(id))?.record;
    if (maker?.state === 'revoked' || maker?.state === 'drained') return false;
    if (nodes.some(({ key }) => key.peerId === maker?.peerId)) return false;
    // An id begins with its time, so this one is older than the world.
    const unknown = `04${id.slice(2)}`;
    const [method = '', path = ''] = request.replace(id, unknown).split(' ');
    const other = JSON.stringify((await this.callAt(node, method, path)).body);
    return other.includes(unknown) && other.replace(unknown, id) === JSON.stringify(body);
  }

  override ask<T>(what: string, work: Work<T>, at?: NodeMachine): Promise<T> {
    const confirmed: Work<T> = async (parts, account, node) => {
      const mark = parts.secondHolder.mark();
      const before = await this.lastRowAt(node);
      const result = await work(parts, account, node);
      const row = await this.lastRowAt(node);
      if (row === undefined || row === before) return result;
      const isConfirmed = await parts.secondHolder.wait(mark, { account });
      if (isConfirmed || parts.replication.status().logAtRisk === 0) this.requireSecondHolder(node, row);
      return result;
    };
    return super.ask(what, confirmed, at);
  }

  /** In a settled network the API must not respond before a second disk has the entry. */
  async checkWrite(): Promise<void> {
    const home = await homeOf(this.world, this);
    const name = this.called('history');
    bodyOf(await this.callAt(home, 'POST', '/api/histories', { name }));
    this.requireSecondHolder(home, (await this.lastRowAt(home)) ?? '');
  }

  private requireSecondHolder(node: NodeMachine, row: string): void {
    const { machines, watch } = this.world;
    if ([...machines, ...watch.lost].some((other) => other !== node && other.hasRow(LOG_NAMESPACE.entry, row))) return;
    watch.report(new Broken(SECOND_HOLDER, `only ${node.name} has the entry ${row} of ${this.name}`, [node.name]));
  }
}

/**
 * A user in a random simulation. Adds an API key to `SimUser`, and waits for a second holder after writes, as the API
 * does.
 */
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../protocol/log/namespaces.js';
import { getNodeNumberFromId } from '../../protocol/wire/ids.js';
import { InvariantViolation, requireSingleHomeNode } from './checks.js';
import { computeTextBlobId } from './executor.js';
import { SimUnavailableError } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import type { SimRandom } from './random.js';
import { SimUser, type SimUserRequest } from './user.js';
import { requireSuccessBody, type SimApiResponse, type SimHttpServers } from './web.js';
import type { SimCluster } from './world.js';

const SECOND_HOLDER = 'an acknowledged write has a second holder';

export class SimResearcher extends SimUser {
  isAdmin = false;
  private key: string | undefined;

  constructor(
    name: string,
    world: SimCluster,
    private readonly web: SimHttpServers,
    chance: SimRandom,
  ) {
    super(name, world, chance);
  }

  get isReady(): boolean {
    return this.key !== undefined;
  }

  /** Creates the user's account, first history and API key. After a failure, the next call resumes. */
  async getReady(at?: NodeMachine): Promise<void> {
    if (this.account === undefined) await this.signUp(at);
    if (this.account === undefined) return;
    if (this.memory.histories.size === 0) await this.newHistory();
    this.key = await this.ask('creates an API key', ({ accounts }, account) => accounts.keys.create(account));
  }

  /** Uploads a new file into a random history of the user. */
  async uploadAnywhere(at?: NodeMachine): Promise<void> {
    const history = this.chance.pick([...this.memory.histories.keys()]);
    if (history !== undefined) await this.upload(history, undefined, at);
  }

  /** Picks an upload with unique content as a job input, and protects it from purging. */
  pickInput(): { dataset: string; history: string } | undefined {
    const [dataset, upload] =
      this.chance.pick([...this.memory.uploads].filter(([, { text }]) => this.ownBlobs.has(computeTextBlobId(text)))) ??
      [];
    if (dataset === undefined || upload === undefined) return undefined;
    this.inputs.add(dataset);
    return { dataset, history: upload.history };
  }

  /** Sends an API request to the user's home node. */
  call(method: string, path: string, body?: object): Promise<SimApiResponse> {
    return this.ask('has a response', async (parts, account, node) => {
      const response = await this.callAt(node, method, path, body);
      // A node that proxies reports a move, or a missing gateway, with 503.
      const hasLeft = response.status === 503 && !parts.accounts.isHome(account);
      // 410: the account moved during the request. 401: the new home has not received the API key's entry yet.
      if (hasLeft || response.status === 410 || response.status === 401)
        throw new SimUnavailableError(`${node.name} responds ${response.status}`);
      return response;
    });
  }

  async callAt(
    node: NodeMachine,
    method: string,
    path: string,
    body?: object,
    key = this.key ?? '',
  ): Promise<SimApiResponse> {
    const request = `${method} ${path}`;
    // A node proxies the request if the account has just moved away.
    let answeredBy = node;
    const onNode = (header: string) => {
      answeredBy = this.world.nodes.find(({ key }) => header.includes(key.peerId)) ?? node;
    };
    const response = await this.web.call(method, path, { key, body, at: node, onNode });
    const what = `${this.name} gets ${response.status} for ${request} at ${node.name}`;
    this.world.trace.step(what);
    if (response.status === 500 && node.isServing)
      this.world.watch.report(new InvariantViolation('everybody is served', what, [node.name]));
    return { ...response, request, node: answeredBy };
  }

  /**
   * Whether a 503 hides an item's existence as well as a 404 does. The node that created the item must be lost but not
   * revoked (so it may hold unreplicated changes), and a nonexistent id of that node must get the same response.
   */
  async isAnsweredAsUnknown({ request, status, body, node }: SimApiResponse, id: string): Promise<boolean> {
    if (status !== 503) return false;
    const { coordinator, nodes } = this.world;
    const creator = coordinator.parts.registry
      .list()
      .find(({ record }) => record.nodeNumber === getNodeNumberFromId(id))?.record;
    if (creator?.state === 'revoked' || creator?.state === 'drained') return false;
    if (nodes.some(({ key }) => key.peerId === creator?.peerId)) return false;
    // An id begins with a timestamp, so this one predates the simulation.
    const unknown = `04${id.slice(2)}`;
    const [method = '', path = ''] = request.replace(id, unknown).split(' ');
    const other = JSON.stringify((await this.callAt(node, method, path)).body);
    return other.includes(unknown) && other.replace(unknown, id) === JSON.stringify(body);
  }

  override ask<T>(what: string, work: SimUserRequest<T>, at?: NodeMachine): Promise<T> {
    const confirmed: SimUserRequest<T> = async (parts, account, node) => {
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

  /** Checks that, in a settled network, the API responds to a write only after a second disk has the entry. */
  async checkWrite(): Promise<void> {
    const home = await requireSingleHomeNode(this.world, this);
    const name = this.called('history');
    requireSuccessBody(await this.callAt(home, 'POST', '/api/histories', { name }));
    this.requireSecondHolder(home, (await this.lastRowAt(home)) ?? '');
  }

  private requireSecondHolder(node: NodeMachine, row: string): void {
    const { machines, watch } = this.world;
    if (
      [...machines, ...watch.lost].some((other) => other !== node && other.hasRow(ACCOUNT_LOG_DB_NAMESPACES.entry, row))
    )
      return;
    watch.report(
      new InvariantViolation(SECOND_HOLDER, `only ${node.name} has the entry ${row} of ${this.name}`, [node.name]),
    );
  }
}

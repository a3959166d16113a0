/**
 * Checks that permissions depend on a user's institution and group, never on the home node. Each institution has an
 * administrator, a default quota, and a group with a role, a larger quota and a library, all under the same names.
 */

import { getInstitutionRoleGroupQuotaLogId } from '../../../protocol/trust/institution.js';
import { InvariantViolation, requireSingleHomeNode } from '../checks.js';
import type { NodeMachine } from '../node-machine.js';
import type { SimRandom } from '../random.js';
import type { SimResearcher } from '../researcher.js';
import { requireSuccessBody, type SimApiResponse } from '../web.js';
import type { SimCluster } from '../world.js';
import type { SimUserActivity } from './activity.js';

export const SIM_MASTER_API_KEY = 'the-master-key-of-a-simulated-node';
const RIGHTS = 'a move changes no rights';
const QUOTA = 'a move changes no quota';
const ADMIN = 'admin rights apply only at the granting node';

interface Lab {
  admin: SimResearcher;
  /** The node that granted the administrator's rights. */
  node: NodeMachine;
  group: string;
  library: string;
  folder: string;
  defaultBytes: number;
  groupBytes: number;
  /** The library datasets whose addition was acknowledged. */
  added: string[];
}

interface Membership {
  lab: Lab;
  /** Whether the user is in the group. Undefined after a change that got no response. */
  isInGroup: boolean | undefined;
  /** Whether a membership change may still be propagating. Reset when the network has settled. */
  isChanging: boolean;
}

export class PermissionsActivity implements SimUserActivity {
  private readonly labs: Lab[] = [];
  private readonly memberships = new Map<SimResearcher, Membership>();

  constructor(
    private readonly world: SimCluster,
    private readonly chance: SimRandom,
  ) {}

  /** Sets up the institution of these users. The first one becomes its administrator. */
  async found([admin, ...others]: readonly SimResearcher[]): Promise<void> {
    if (admin === undefined) return;
    const { chance, world } = this;
    const node = await requireSingleHomeNode(world, admin);
    await node.command('user-promote', { login: admin.email, admin: true });
    admin.isAdmin = true;
    const post = async <T = { id: string }>(path: string, body: object) =>
      requireSuccessBody<T>(await admin.callAt(node, 'POST', path, body));
    const members = [admin, ...others.filter(() => chance.is(0.7))];
    const [{ id: group }] = await post<[{ id: string }]>('/api/groups', {
      name: 'lab',
      user_ids: members.map(({ account }) => account),
    });
    const role = await post('/api/roles', { name: 'cohort', description: 'cohort', group_ids: [group] });
    const defaultBytes = chance.int(10, 100) * 1e6;
    const groupBytes = chance.int(100, 1000) * 1e6;
    await post('/api/quotas', { name: 'all', description: 'all', amount: String(defaultBytes), default: 'registered' });
    await post('/api/quotas', { name: 'lab', description: 'lab', amount: String(groupBytes), in_groups: [group] });
    const { id: library, root_folder_id: folder } = await post<{ id: string; root_folder_id: string }>(
      '/api/libraries',
      { name: 'Cohort' },
    );
    const mayAdd = { action: 'set_permissions', 'add_ids[]': [role.id] };
    await post(`/api/libraries/${library}/permissions`, { ...mayAdd, 'access_ids[]': [role.id] });
    await post(`/api/folders/${folder}/permissions`, mayAdd);
    const lab = { admin, node, group, library, folder, defaultBytes, groupBytes, added: [] };
    this.labs.push(lab);
    for (const user of [admin, ...others])
      this.memberships.set(user, { lab, isInGroup: members.includes(user), isChanging: false });
  }

  async act(user: SimResearcher): Promise<void> {
    const membership = this.memberships.get(user);
    if (membership === undefined || membership.isChanging) return;
    const draw = this.chance.float();
    if (draw < 0.1 && user !== membership.lab.admin) await this.changeGroup(user, membership);
    else if (draw < 0.35 && membership.isInGroup) await this.addToLibrary(user, membership.lab);
    else await this.useRights(user, membership, [503]);
  }

  async check(user: SimResearcher): Promise<void> {
    const membership = this.memberships.get(user);
    if (membership === undefined) return;
    const { lab } = membership;
    membership.isChanging = false;
    membership.isInGroup ??= (await user.call('GET', `/api/libraries/${lab.library}`)).status === 200;
    await this.useRights(user, membership, []);
    if (!membership.isInGroup) return;
    for (const id of lab.added)
      this.expect(RIGHTS, user, await user.call('GET', `/api/libraries/datasets/${id}`), [200]);
  }

  private async changeGroup(user: SimResearcher, membership: Membership): Promise<void> {
    const { lab, isInGroup } = membership;
    const node = this.chance.pick(this.world.nodes.filter(({ institution }) => institution === user.institution));
    if (!node?.isServing) return;
    membership.isChanging = true;
    membership.isInGroup = undefined;
    requireSuccessBody(
      await user.callAt(
        node,
        isInGroup ? 'DELETE' : 'PUT',
        `/api/groups/${lab.group}/users/${user.account}`,
        undefined,
        SIM_MASTER_API_KEY,
      ),
    );
    membership.isInGroup = !isInGroup;
  }

  private async addToLibrary(user: SimResearcher, lab: Lab): Promise<void> {
    const input = user.pickInput();
    // A restricted dataset keeps its roles in a library, so the group could not read it.
    if (input === undefined || user.restrictedHistories.has(input.history)) return;
    lab.added.push(
      requireSuccessBody(await user.call('POST', `/api/folders/${lab.folder}/contents`, { from_hda_id: input.dataset }))
        .id,
    );
  }

  /**
   * Checks the user's quota, library access and admin rights. `excused` lists the HTTP statuses that a fault may cause.
   */
  private async useRights(
    user: SimResearcher,
    { lab, isInGroup }: Membership,
    excused: readonly number[],
  ): Promise<void> {
    const denied = [403, 404, ...excused];
    const granted = [200, ...excused];
    const current = await user.call('GET', '/api/users/current');
    const quota = requireSuccessBody<{ quota_bytes: number | null }>(current).quota_bytes;
    const usual = isInGroup ? lab.groupBytes : lab.defaultBytes;
    const expected = quota !== usual && lacksRights(current.node, user) ? this.defaultAt(current.node) : usual;
    if (quota !== expected) {
      const { name } = current.node;
      this.world.watch.report(
        new InvariantViolation(QUOTA, `${user.name} has ${quota} bytes at ${name} instead of ${expected}`, [name]),
      );
    }
    const own = await user.call('GET', `/api/libraries/${lab.library}`);
    if (isInGroup) this.expect(RIGHTS, user, own, granted);
    else if (!denied.includes(own.status) && !(await user.isAnsweredAsUnknown(own, lab.library)))
      this.expect(RIGHTS, user, own, denied);
    const foreign = this.chance.pick(this.labs.filter((other) => other !== lab));
    const response = foreign && (await user.call('GET', `/api/libraries/${foreign.library}`));
    // On the administered node, an administrator can read everything that the node may hold (decision 011).
    const isAdminThere = user === lab.admin && response?.node === lab.node;
    if (response && !isAdminThere) this.expect(RIGHTS, user, response, [...denied, 503]);
    if (user !== lab.admin) return;
    const quotas = await user.call('GET', '/api/quotas');
    if (quotas.node.institution !== user.institution) this.expect(ADMIN, user, quotas, denied);
    if (lab.node.isServing) this.expect(ADMIN, user, await user.callAt(lab.node, 'GET', '/api/groups'), granted);
  }

  private defaultAt({ institution }: NodeMachine): number | null {
    return this.labs.find(({ admin }) => admin.institution === institution)?.defaultBytes ?? null;
  }

  private expect(
    promise: string,
    user: SimResearcher,
    { request, status, body, node }: SimApiResponse,
    statuses: readonly number[],
  ): void {
    if (statuses.includes(status)) return;
    const what = `${user.name} of ${user.institution} gets ${status} for ${request} at ${node.name}: ${JSON.stringify(body).slice(0, 300)}`;
    this.world.watch.report(new InvariantViolation(promise, what, [node.name]));
  }
}

/** Whether the node is a temporary home that reached no holder of the user's quota, and must apply its own default. */
function lacksRights(node: NodeMachine, { account, institution }: SimResearcher): boolean {
  if (account === undefined || institution === undefined || !node.isRunning) return false;
  const { leases, institutions } = node.services.core;
  const isTemporary = leases.current(account) === undefined;
  return isTemporary && !institutions.isFetched(getInstitutionRoleGroupQuotaLogId(institution));
}

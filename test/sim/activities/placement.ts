/** Searches the disks for logs and files that the placement rules forbid there. */
import { LOG_NAMESPACE } from '../../../protocol/log/namespaces.js';
import type { Chance } from '../chance.js';
import { Broken } from '../checks.js';
import type { Institutions } from '../institutions.js';
import type { Machine } from '../machine.js';
import { NodeMachine } from '../node-machine.js';
import type { Researcher } from '../researcher.js';
import type { World } from '../world.js';

export class Placement {
  constructor(
    private readonly world: World,
    private readonly users: readonly Researcher[],
    private readonly institutions: Institutions,
  ) {}

  /** Makes some accounts local-only. Their institutions have three nodes, or their data could never be safe. */
  async restrictSome(chance: Chance): Promise<void> {
    if (!this.institutions.hasRules) return;
    // Skip administrators: a local-only administrator's library would be inaccessible to ordinary users.
    for (const user of this.users.filter(({ isAdmin }) => !isAdmin)) {
      const siblings = this.world.nodes.filter(({ institution }) => institution === user.institution);
      if (siblings.length < 3 || !chance.is(0.5)) continue;
      await user.ask('becomes local-only', (_parts, _account, node) =>
        node.command('user-local-only', { login: user.name, localOnly: true }),
      );
      user.isLocalOnly = true;
    }
  }

  /** Whether placement rules allow the user's data on the machine. Undefined if the user's institution is unknown. */
  allows({ institution, isLocalOnly }: Researcher, machine: Machine): boolean | undefined {
    if (!(machine instanceof NodeMachine)) return !isLocalOnly;
    if (institution === undefined) return undefined;
    return isLocalOnly
      ? machine.institution === institution
      : this.institutions.allows(institution, machine.institution);
  }

  check(): void {
    const { machines, watch } = this.world;
    for (const user of this.users) {
      for (const machine of machines.filter((one) => this.allows(user, one) === false)) {
        const hasLog = machine.hasRowsBelow(LOG_NAMESPACE.entry, user.account as string);
        const found = hasLog ? 'the log' : [...user.ownBlobs].find((blob) => machine.hasBlob(blob));
        if (found === undefined) continue;
        const owner = `${user.name} of ${user.institution}${user.isLocalOnly ? ', who is local-only' : ''}`;
        watch.report(
          new Broken('no data is at a forbidden place', `${machine.name} has ${found} of ${owner}`, [machine.name]),
        );
      }
    }
  }
}

/** Searches the disks for logs and files that the placement rules forbid there. */
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../protocol/log/namespaces.js';
import { InvariantViolation } from '../checks.js';
import type { RandomInstitutions } from '../institutions.js';
import type { SimMachine } from '../machine.js';
import { NodeMachine } from '../node-machine.js';
import type { SimRandom } from '../random.js';
import type { SimResearcher } from '../researcher.js';
import type { SimCluster } from '../world.js';

export class PlacementRuleChecker {
  /** The imports found so far, as `blob/account`. Copies outlive an import that is purged. */
  private readonly imports = new Set<string>();

  constructor(
    private readonly world: SimCluster,
    private readonly users: readonly SimResearcher[],
    private readonly institutions: Pick<RandomInstitutions, 'hasRules' | 'allows'>,
  ) {}

  /** Makes some accounts local-only. Their institutions have three nodes, or their data could never be safe. */
  async restrictSome(chance: SimRandom): Promise<void> {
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
  allows({ institution, isLocalOnly }: SimResearcher, machine: SimMachine): boolean | undefined {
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
        const hasLog = machine.hasRowsBelow(ACCOUNT_LOG_DB_NAMESPACES.entry, user.account as string);
        const isMisplaced = (blob: string) => machine.hasBlob(blob) && !this.isAllowedAsImport(user, blob, machine);
        const found = hasLog ? 'the log' : [...user.ownBlobs].find(isMisplaced);
        if (found === undefined) continue;
        const owner = `${user.name} of ${user.institution}${user.isLocalOnly ? ', who is local-only' : ''}`;
        watch.report(
          new InvariantViolation('no data is at a forbidden place', `${machine.name} has ${found} of ${owner}`, [
            machine.name,
          ]),
        );
      }
    }
  }

  /**
   * Whether another user has imported the blob and is allowed on the machine. The disks decide, because the response to
   * an import may be lost. Only a local-only colleague can import from a local-only owner, which allows no new place.
   */
  private isAllowedAsImport(owner: SimResearcher, blob: string, machine: SimMachine): boolean {
    if (owner.isLocalOnly) return false;
    return this.users.some((user) => {
      if (user.account === undefined || this.allows(user, machine) === false) return false;
      const reference = `${blob}/${user.account}`;
      if (this.world.machines.some((one) => one.hasRowsBelow(ACCOUNT_LOG_DB_NAMESPACES.blob, reference)))
        this.imports.add(reference);
      return this.imports.has(reference);
    });
  }
}

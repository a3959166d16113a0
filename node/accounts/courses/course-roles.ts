/**
 * The roles that users have as participants of running courses. They are derived at each query and never written to a
 * role, so they end with the course even while no node runs, and leave other memberships alone.
 */
import type { CourseRecord } from '../../../protocol/account/kinds/course.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { InstitutionRoleGroupQuotaLogs } from '../institution/institutions.js';
import type { Role, UserRoleAndGroupService } from '../roles.js';
import { getCourseState, isParticipant } from './rules.js';

export interface CourseRolesDeps {
  institutions: Pick<InstitutionRoleGroupQuotaLogs, 'id' | 'idOf' | 'idDefining' | 'loaded' | 'onChange'>;
  roles: Pick<UserRoleAndGroupService, 'get'>;
  clock: Pick<Clock, 'now'>;
}

export class CourseRoles {
  /** The courses that had not ended when their log last changed, by log id. */
  private readonly open = new Map<string, CourseRecord[]>();

  constructor(private readonly deps: CourseRolesDeps) {
    deps.institutions.onChange((log) => this.open.delete(log));
  }

  /** Lists the roles from this institution's courses. `access` selects those that count for more than job routing. */
  of(account: string, use: 'routing' | 'access'): Role[] {
    const courses = this.listAttended(this.deps.institutions.id, account);
    const ids = new Set(
      courses.filter(({ grantsAccess }) => grantsAccess || use === 'routing').map(({ role }) => role),
    );
    return [...ids].flatMap((id) => this.deps.roles.get(id) ?? []).filter(({ deleted }) => !deleted);
  }

  /** Whether a course gives the user a role that the data of `owner` requires. */
  grants(account: string, role: string, owner = account): boolean {
    const { institutions, roles } = this.deps;
    const log = institutions.idDefining(role, owner);
    return (
      this.listAttended(log, account).some((course) => course.grantsAccess && course.role === role) &&
      // Each request refreshes only these logs. Any other could still list a participant who has left.
      [institutions.id, institutions.idOf(account), institutions.idOf(owner)].includes(log) &&
      roles.get(role, owner)?.deleted === false
    );
  }

  private listAttended(log: string | undefined, account: string): CourseRecord[] {
    const view = log === undefined ? undefined : this.deps.institutions.loaded(log);
    if (view === undefined) return [];
    const now = this.deps.clock.now();
    const open =
      this.open.get(view.account) ?? [...view.list('course')].filter((one) => getCourseState(one, now) !== 'ended');
    this.open.set(view.account, open);
    return open.filter((course) => isParticipant(course, account) && getCourseState(course, now) === 'running');
  }
}

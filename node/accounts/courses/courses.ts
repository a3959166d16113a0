/**
 * This folder runs courses: users join a role by a link for a limited time, and trainers see the states of their jobs.
 * This file finds courses, and lets administrators manage those of their institution.
 * See docs/design/decisions/116-courses.md.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { CourseFields, CourseRecord } from '../../../protocol/account/kinds/course.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { type Random, randomHex } from '../../../protocol/runtime/random.js';
import type { Accounts } from '../accounts.js';
import type { InstitutionRoleGroupQuotaLogs } from '../institution/institutions.js';
import { buildRoleGroupQuotaEntries } from '../institution/rights-entries.js';
import { assertRoleGroupQuotaNameAvailable } from '../roles.js';
import { courseErrors } from './errors.js';
import {
  type CourseChange,
  formatCourseTime,
  getCourseEnd,
  getCourseState,
  getDefaultRoleName,
  isParticipant,
  type NewCourse,
} from './rules.js';

export const COURSE_JOIN_PATH = '/courses/join';
const COURSES_MAX = 10_000;

export interface CoursesDeps {
  institutions: InstitutionRoleGroupQuotaLogs;
  accounts: Pick<Accounts, 'byLogin' | 'person' | 'people' | 'rights' | 'administration'>;
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
  random: Random;
  /** The address at which participants register with this institution. */
  url: () => string;
}

/** A course, and the id of the institution's log that has it. */
export interface FoundCourse {
  course: CourseRecord;
  log: string;
}

export type CourseDescription = Awaited<ReturnType<Courses['describe']>>;

export class Courses {
  constructor(private readonly deps: CoursesDeps) {}

  /** Lists this institution's courses, oldest first. */
  async list(): Promise<FoundCourse[]> {
    const view = await this.deps.institutions.view();
    return Array.from(view.list('course'), (course) => ({ course, log: view.account }));
  }

  /** Lists the courses that a user trains, or has joined and not left. */
  async listFor(user: AccountView): Promise<FoundCourse[]> {
    const { institutions } = this.deps;
    const { account } = user;
    const ids = new Set(Array.from(user.list('enrolment'), ({ id }) => id));
    for (const log of new Set([institutions.id, institutions.idOf(account)])) {
      for (const { id, trainers } of (await institutions.view(log)).list('course')) {
        if (trainers.includes(account)) ids.add(id);
      }
    }
    const found = await Promise.all([...ids].sort().map((id) => this.find(id, account)));
    return found.flatMap((one) =>
      one && (one.course.trainers.includes(account) || isParticipant(one.course, account)) ? one : [],
    );
  }

  /** Lists the published histories that a user's running courses offer for reuse. */
  async listReusedHistories(user: AccountView): Promise<string[]> {
    const now = this.deps.clock.now();
    const running = (await this.listFor(user)).filter(({ course }) => getCourseState(course, now) === 'running');
    return running.flatMap(({ course }) => course.reusedHistories ?? []);
  }

  /** Looks for a course at this institution, at the user's, and at that of the node which generated the id. */
  async find(id: string, account?: string): Promise<FoundCourse | undefined> {
    const { institutions } = this.deps;
    const creator = institutions.idOfNode(institutions.affiliations.creatorOf(id));
    for (const log of new Set([institutions.id, account && institutions.idOf(account), creator])) {
      const course = log ? (await institutions.view(log)).get('course', id) : undefined;
      if (log && course) return { course, log };
    }
    return undefined;
  }

  /**
   * Returns a course of this institution by its id, or the newest with this name.
   * @throws `courses/not-found`
   */
  async get(idOrName: string): Promise<FoundCourse> {
    const all = await this.list();
    const found =
      all.find(({ course }) => course.id === idOrName) ?? all.findLast(({ course }) => course.name === idOrName);
    if (found === undefined) throw courseErrors('not-found', { course: idOrName });
    return found;
  }

  /**
   * Returns a course for one of its trainers, or for an administrator of its institution.
   * @throws `courses/not-found`
   */
  async getSupervised(id: string, caller: { account: string | undefined; admin: boolean }): Promise<FoundCourse> {
    const found = await this.find(id, caller.account);
    if (found && ((caller.admin && this.isOwn(found)) || found.course.trainers.includes(caller.account ?? '')))
      return found;
    throw courseErrors('not-found', { course: id });
  }

  /**
   * Creates a course, and its role unless that exists.
   * @throws `courses/bad-dates`, `courses/name-taken`, `courses/no-user`, `courses/deleted-role`, `courses/too-many`
   */
  async create(given: NewCourse): Promise<FoundCourse> {
    const { institutions, ids, clock, random } = this.deps;
    const trainers = await this.resolveUsers(given.trainers ?? []);
    const id = ids.next();
    await institutions.refresh();
    await institutions.append((view) => {
      if ([...view.list('course')].length >= COURSES_MAX) throw courseErrors('too-many', { max: COURSES_MAX });
      const { role, drafts } = this.resolveRole(view, given.role ?? getDefaultRoleName(given.name));
      const course = {
        ...{ id, name: given.name, role, grantsAccess: given.grants_access ?? false, trainers },
        ...{ startsAt: given.start ?? clock.now(), endsAt: given.end, endedAt: null },
        places: given.places ?? null,
        secret: randomHex(random, 16),
        reusedHistories: given.reuse_histories ?? [],
      };
      assertCourseValid(view, course, clock.now());
      return [...drafts, createDraftEntry('course.created', course)];
    });
    return this.get(id);
  }

  /**
   * Changes the given fields of a course.
   * @throws `courses/closed`, `courses/no-participant`, and the errors of `create`
   */
  async change(idOrName: string, given: CourseChange): Promise<FoundCourse> {
    const { institutions, clock, random } = this.deps;
    const { id } = (await this.get(idOrName)).course;
    const trainers = given.trainers && (await this.resolveUsers(given.trainers));
    const removed = await Promise.all(
      (given.remove_participants ?? []).map(async (login) => ({ login, account: await this.resolveUser(login) })),
    );
    await institutions.append((view) => {
      const before = view.get('course', id) as CourseRecord;
      if (getCourseState(before, clock.now()) === 'ended') throw courseErrors('closed');
      const stranger = removed.find(({ account }) => !isParticipant(before, account));
      if (stranger) throw courseErrors('no-participant', { login: stranger.login });
      const { role, drafts = [] } = given.role === undefined ? {} : this.resolveRole(view, given.role);
      const fields = Object.entries({
        ...{ name: given.name, role, trainers, startsAt: given.start, endsAt: given.end, places: given.places },
        // The administrator granted the access rights of the former role, not those of the new one.
        grantsAccess: given.grants_access ?? (role !== undefined && role !== before.role ? false : undefined),
        reusedHistories: given.reuse_histories,
        secret: given.new_link ? randomHex(random, 16) : undefined,
      });
      const changes: Partial<CourseFields> = Object.fromEntries(fields.filter(([, value]) => value !== undefined));
      assertCourseValid(view, { ...before, ...changes }, clock.now());
      return [
        ...drafts,
        createDraftEntry('course.updated', { ...changes, id }),
        ...removed.map(({ account }) => createDraftEntry('course.participant', { id, account, joinedAt: null })),
      ];
    });
    return this.get(id);
  }

  /** Ends a course now, unless it has ended. */
  async end(idOrName: string): Promise<FoundCourse> {
    const { course } = await this.get(idOrName);
    const now = this.deps.clock.now();
    if (getCourseState(course, now) !== 'ended')
      await this.deps.institutions.append(() => [createDraftEntry('course.updated', { id: course.id, endedAt: now })]);
    return this.get(course.id);
  }

  /** Removes an erased user from this institution's courses. */
  async erase(account: string): Promise<void> {
    const { institutions } = this.deps;
    const buildDrafts = (view: AccountView | undefined) =>
      [...(view?.list('course') ?? [])].flatMap(({ id, participants, trainers }) => [
        ...(isParticipant({ participants }, account)
          ? [createDraftEntry('course.participant', { id, account, joinedAt: null })]
          : []),
        ...(trainers.includes(account)
          ? [createDraftEntry('course.updated', { id, trainers: trainers.filter((one) => one !== account) })]
          : []),
      ]);
    if (buildDrafts(institutions.loaded()).length === 0) return;
    await institutions.append(buildDrafts).catch((error: unknown) => {
      // A draining node cannot write the log, and must still erase the user's data. Reports omit erased users anyway.
      if (!isDomainError(error, 'accounts/institution-frozen')) throw error;
    });
  }

  /** Returns what the API and the commands show to administrators and trainers. It includes the secret link. */
  async describe({ course, log }: FoundCourse) {
    const { institutions, accounts, clock, url } = this.deps;
    const { id, name, places } = course;
    const role = institutions.loaded(log)?.get('institutionRole', course.role);
    const trainers = course.trainers.map(async (id) => ({ id, email: (await accounts.people.addressOf(id)) ?? null }));
    return {
      ...{ id, name, state: getCourseState(course, clock.now()) },
      role: { id: course.role, name: role?.name ?? '', deleted: role === undefined || role.deleted || role.purged },
      grants_access: course.grantsAccess,
      trainers: await Promise.all(trainers),
      start: new Date(course.startsAt).toISOString(),
      end: new Date(getCourseEnd(course)).toISOString(),
      places,
      reuse_histories: course.reusedHistories ?? [],
      participant_count: Object.keys(course.participants).length,
      join_url: `${url()}${COURSE_JOIN_PATH}/${id}${course.secret}`,
      trainer_url: `${url()}/courses/${id}`,
    };
  }

  /** Describes one course after the other, because each asks the directory for its trainers. */
  async describeAll(found: readonly FoundCourse[]): Promise<CourseDescription[]> {
    const described = [];
    for (const one of found) described.push(await this.describe(one));
    return described;
  }

  /** Whether the course belongs to this node's institution. */
  isOwn({ log }: FoundCourse): boolean {
    return log === this.deps.institutions.id;
  }

  /** Returns the id of the role with this name, and the entries that create the role if it is new. */
  private resolveRole(view: AccountView, name: string) {
    const roles = this.deps.accounts.rights.own().role;
    const [known] = roles.find('name', name);
    if (known?.deleted) throw courseErrors('deleted-role', { role: name });
    if (known) return { role: known.id, drafts: [] };
    assertRoleGroupQuotaNameAvailable('role', roles, name);
    const id = this.deps.ids.next();
    const after = {
      id,
      name,
      description: 'For the participants of a course',
      type: 'admin',
      users: [],
      deleted: false,
    };
    return { role: id, drafts: buildRoleGroupQuotaEntries(view, { kind: 'role', id, after }) };
  }

  private async resolveUsers(logins: readonly string[]): Promise<string[]> {
    const resolve = async (login: string) => {
      const account = await this.resolveUser(login);
      const isClaimed = login.includes('@') && (await this.deps.accounts.administration.findDoubtfulAddress(account));
      if (isClaimed) throw courseErrors('unproved-trainer', { login });
      return account;
    };
    return [...new Set(await Promise.all(logins.map(resolve)))];
  }

  private async resolveUser(login: string): Promise<string> {
    const { accounts } = this.deps;
    // The id comes first, because anyone can take another user's id as a public name.
    const found = (await accounts.person(login)) ?? (await accounts.byLogin(login));
    if (found === undefined) throw courseErrors('no-user', { login });
    return found.account;
  }
}

function assertCourseValid(view: AccountView, course: CourseFields & { id: string }, now: number): void {
  if (course.endsAt <= Math.max(course.startsAt, now))
    throw courseErrors('bad-dates', { end: formatCourseTime(course.endsAt) });
  for (const other of view.list('course')) {
    if (other.id !== course.id && other.name === course.name && getCourseState(other, now) !== 'ended')
      throw courseErrors('name-taken', { name: course.name });
  }
}

/**
 * Joins and leaves courses. The institution's log lists the participants, and gives them the role. The user's own log
 * has the consent, without which no job is shown, so a user can withdraw it while the institution is unreachable.
 */
import { timingSafeEqual } from 'node:crypto';
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { CourseRecord } from '../../../protocol/account/kinds/course.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { EnrolmentRequest } from '../../../protocol/calls/course.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { InstitutionRoleGroupQuotaLogs } from '../institution/institutions.js';
import type { Courses, FoundCourse } from './courses.js';
import { courseErrors } from './errors.js';
import { findJoinObstacle, isParticipant } from './rules.js';

export interface RemoteEnrolmentClient {
  /**
   * Sends the request to another node of the institution that has this log.
   * @throws `courses/…`
   */
  enrol(log: string, request: EnrolmentRequest): Promise<void>;
}

export interface EnrolmentsDeps {
  courses: Pick<Courses, 'find'>;
  institutions: Pick<InstitutionRoleGroupQuotaLogs, 'id' | 'view' | 'append' | 'refresh'>;
  log: Pick<AccountLog, 'append'>;
  /** Undefined on a standalone node. */
  elsewhere: () => RemoteEnrolmentClient | undefined;
  clock: Pick<Clock, 'now'>;
}

/** Each return adds two entries to the institution's log, which is never shortened. */
export const COURSE_DEPARTURES_MAX = 20;

export class Enrolments {
  constructor(private readonly deps: EnrolmentsDeps) {}

  /**
   * Returns the course of a link, whose token is the course's id followed by its secret.
   * @throws `courses/bad-link`
   */
  async open(token: string, account: string | undefined): Promise<FoundCourse> {
    const found = /^[0-9a-f]{48}$/.test(token) ? await this.deps.courses.find(token.slice(0, 16), account) : undefined;
    if (found === undefined || !hasSecret(found.course, token.slice(16))) throw courseErrors('bad-link');
    return found;
  }

  /**
   * Joins a course. Repeating it changes nothing.
   * @throws `courses/not-started`, `courses/ended`, `courses/full`, `courses/left-often`, `courses/unreachable`
   */
  async join({ course, log }: FoundCourse, account: string): Promise<void> {
    const now = this.deps.clock.now();
    const obstacle = findJoinObstacle(course, account, now);
    if (obstacle) throw obstacle;
    await this.deps.log.append(account, (view) => {
      if ((view.get('enrolment', course.id)?.departures ?? 0) >= COURSE_DEPARTURES_MAX)
        throw courseErrors('left-often', { max: COURSE_DEPARTURES_MAX });
      return hasJoined(course, view) ? [] : [createDraftEntry('enrolment.saved', { id: course.id, joinedAt: now })];
    });
    await this.send(log, { course: course.id, account, secret: course.secret });
  }

  /**
   * Leaves a course.
   * @throws `courses/unreachable`, after the consent has been withdrawn
   */
  async leave({ course, log }: FoundCourse, account: string): Promise<void> {
    await this.deps.log.append(account, (view) => {
      const enrolment = view.get('enrolment', course.id);
      if (!enrolment?.joinedAt) return [];
      const departures = (enrolment.departures ?? 0) + 1;
      return [createDraftEntry('enrolment.saved', { id: course.id, joinedAt: null, departures })];
    });
    await this.send(log, { course: course.id, account });
  }

  /**
   * Adds or removes a participant of one of this institution's courses.
   * @throws `courses/…`, `accounts/institution-frozen`
   */
  async enrol({ course: id, account, secret }: EnrolmentRequest): Promise<void> {
    const { institutions, clock } = this.deps;
    // Another node of the institution may have given the last place away.
    if ((await institutions.view()).get('course', id)?.places !== null) await institutions.refresh(institutions.id, 0);
    await institutions.append((view) => {
      const course = view.get('course', id);
      const joins = secret !== undefined;
      if (course === undefined || (joins && !hasSecret(course, secret))) throw courseErrors('bad-link');
      const obstacle = joins && findJoinObstacle(course, account, clock.now());
      if (obstacle) throw obstacle;
      if (isParticipant(course, account) === joins) return [];
      return [createDraftEntry('course.participant', { id, account, joinedAt: joins ? clock.now() : null })];
    });
  }

  private async send(log: string, request: EnrolmentRequest): Promise<void> {
    const { institutions, elsewhere } = this.deps;
    if (log === institutions.id) {
      try {
        return await this.enrol(request);
      } catch (error) {
        if (!isDomainError(error, 'accounts/institution-frozen')) throw error;
      }
    }
    const client = elsewhere();
    if (client === undefined) throw courseErrors('unreachable');
    await client.enrol(log, request);
    await institutions.refresh(log, 0);
  }
}

/** Whether the course lists the user, and the user has agreed. */
export function hasJoined(course: CourseRecord, user: AccountView): boolean {
  return isParticipant(course, user.account) && typeof user.get('enrolment', course.id)?.joinedAt === 'number';
}

function hasSecret(course: CourseRecord, secret: string): boolean {
  return timingSafeEqual(Buffer.from(course.secret), Buffer.from(secret));
}

/** Client and server of `/galaxy/course/1`: joining another institution's course, and following its participants. */
import {
  type CourseTally,
  type CourseTallyRequest,
  courseCalls,
  type EnrolmentRequest,
} from '../../protocol/calls/course.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { callPeer, defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import type { Courses } from '../accounts/courses/courses.js';
import type { Enrolments, RemoteEnrolmentClient } from '../accounts/courses/enrolments.js';
import { courseErrors } from '../accounts/courses/errors.js';
import type { CourseJobTally } from '../accounts/courses/job-tally.js';
import type { RemoteTallyClient, UserLocation } from '../accounts/courses/reports.js';
import { getCourseState, isParticipant } from '../accounts/courses/rules.js';
import type { UserDirectory } from '../accounts/directory.js';
import { accountErrors } from '../accounts/errors.js';
import type { WriteReplicationWaiter } from '../network/replication/second-holder.js';

export interface CourseRpcEndpointDeps {
  host: Pick<P2pHost, 'handle' | 'openStream'>;
  courses: Pick<Courses, 'find'>;
  enrolments: Pick<Enrolments, 'enrol'>;
  tally: Pick<CourseJobTally, 'tally'>;
  secondHolder: Pick<WriteReplicationWaiter, 'wrap'>;
  /** Returns the other nodes that write an institution's log, those that respond first. */
  writersOf: (log: string) => string[];
  /** Returns the id of the log of a node's institution. */
  logOfNode: (peer: string) => string | undefined;
  directory: Pick<UserDirectory, 'byId'>;
  /** Finds a home even while the directory is unreachable. */
  homeOf: (account: string) => Promise<string | undefined>;
  nameOf: (peer: string) => string;
  clock: Clock;
  log: Logger;
}

const WRITERS_TRIED_MAX = 3;

export class CourseRpcEndpoint implements RemoteEnrolmentClient, RemoteTallyClient {
  constructor(private readonly deps: CourseRpcEndpointDeps) {}

  async serve(): Promise<void> {
    const { enrolments, homeOf, secondHolder } = this.deps;
    const { def, handle } = defineRpcHandler(courseCalls.enrol, async (request, { peer }) => {
      if ((await homeOf(request.account)) !== peer) throw accountErrors('elsewhere');
      await enrolments.enrol(request);
      return {};
    });
    await serveCalls(this.deps, 'course', [
      { def, handle: secondHolder.wrap(handle) },
      defineRpcHandler(courseCalls.tally, (request, { peer }) => this.tallyFor(peer, request)),
    ]);
  }

  async enrol(log: string, request: EnrolmentRequest): Promise<void> {
    let cause: unknown;
    for (const peer of this.deps.writersOf(log).slice(0, WRITERS_TRIED_MAX)) {
      try {
        await callPeer(this.deps.host, peer, courseCalls.enrol, request);
        return;
      } catch (error) {
        // The call is idempotent, so any other failure moves on to the next node.
        if (!isDomainError(error) || error.code.startsWith('courses/')) throw error;
        cause = error;
      }
    }
    throw courseErrors('unreachable', {}, { cause });
  }

  async locate(account: string): Promise<UserLocation> {
    const ignoreOutage = (error: unknown) => {
      if (!isDomainError(error)) throw error;
      return undefined;
    };
    const listed = await this.deps.directory.byId(account).catch(ignoreOutage);
    return { name: listed?.username, home: listed?.home ?? (await this.deps.homeOf(account).catch(ignoreOutage)) };
  }

  tally(home: string, request: CourseTallyRequest, signal: AbortSignal): Promise<CourseTally> {
    return callPeer(this.deps.host, home, courseCalls.tally, request, signal);
  }

  nameOf(peer: string): string {
    return this.deps.nameOf(peer);
  }

  /** A user's consent stays in the log after the course has ended or has removed the user, so it is not enough. */
  private async tallyFor(peer: string, { course: id, accounts, trainer }: CourseTallyRequest): Promise<CourseTally> {
    const { courses, tally, logOfNode, homeOf, clock } = this.deps;
    const { course, log } = (await courses.find(id, accounts[0])) ?? {};
    const isAllowed =
      course !== undefined &&
      getCourseState(course, clock.now()) === 'running' &&
      (logOfNode(peer) === log ||
        (trainer !== undefined && course.trainers.includes(trainer) && (await homeOf(trainer)) === peer));
    if (!isAllowed) throw courseErrors('not-found', { course: id });
    const listed = accounts.filter((account) => isParticipant(course, account));
    return tally.tally(id, listed, peer);
  }
}

/** Builds the services of courses. Called by services.ts. */
import { Courses } from '../accounts/courses/courses.js';
import { Enrolments } from '../accounts/courses/enrolments.js';
import { CourseJobTally, type CourseJobTallyDeps } from '../accounts/courses/job-tally.js';
import { CourseReports } from '../accounts/courses/reports.js';
import type { NodeCore } from './core.js';

export function createCourseServices(
  core: NodeCore,
  { jobs, toolbox, siteUrl }: Pick<CourseJobTallyDeps, 'jobs' | 'toolbox'> & { siteUrl: () => string },
) {
  const { options, institutions, accounts, ids, log, neighbours, placement, tombstones } = core;
  const { clock, random } = core.runtime;
  // At the network's address, a new participant could register with another institution, away from the reserved slots.
  const url = () => (options.publicUrl ?? siteUrl()).replace(/\/+$/, '');
  const elsewhere = () => neighbours.now.courseCalls;
  const isHome = (account: string) => accounts.isHome(account);
  const mayPlace = (account: string, peer: string) => placement.mayPlace(account, peer);
  const courses = new Courses({ institutions, accounts, ids, clock, random, url });
  const tally = new CourseJobTally({ log, isHome, mayPlace, jobs, toolbox });
  return {
    courses,
    enrolments: new Enrolments({ courses, institutions, log, elsewhere, clock }),
    courseTally: tally,
    courseReports: new CourseReports({ tally, isHome, isErased: tombstones.has, elsewhere, clock }),
  };
}

/** Handlers of `galaxy-node course …`. */
import { z } from 'zod';
import type { AuditLog } from '../accounts/audit-log.js';
import type { CourseDescription, Courses, FoundCourse } from '../accounts/courses/courses.js';
import type { CourseReport, CourseReports } from '../accounts/courses/reports.js';
import { courseChangeSchema, newCourseSchema } from '../accounts/courses/rules.js';
import type { PublishedResults, ReuseVerdict } from '../jobs/reuse/published-results.js';
import { parseControlCommandArguments } from './users.js';

export interface CourseCommandDeps {
  courses: Courses;
  courseReports: Pick<CourseReports, 'get'>;
  audit: Pick<AuditLog, 'record'>;
  publishedResults: Pick<PublishedResults, 'listWarnings' | 'listVerdicts'> | undefined;
}

export type CheckedCourse = CourseDescription & { warnings?: string[]; reuse_verdicts?: ReuseVerdict[] };

/** `jobs` is null unless the course is running. */
export type ShownCourse = CheckedCourse & { jobs: CourseReport | null };

const courseArgs = z.object({ course: z.string().min(1).max(255) });
const changeArgs = courseChangeSchema.extend(courseArgs.shape);

export function createCourseCommandHandlers({ courses, courseReports, audit, publishedResults }: CourseCommandDeps) {
  // These are only warnings, because a teacher may publish the history later.
  const describe = async (found: FoundCourse): Promise<CheckedCourse> => {
    const course = await courses.describe(found);
    if (course.state === 'ended' || publishedResults === undefined) return course;
    const histories = course.reuse_histories;
    const [warnings, verdicts] = await Promise.all([
      publishedResults.listWarnings(histories),
      publishedResults.listVerdicts(histories, { view: undefined, admin: true }),
    ]);
    const refused = verdicts.filter(({ reason }) => reason !== null).length;
    if (refused > 0)
      warnings.push(`${refused} of the ${verdicts.length} published jobs cannot be reused. "course show" says why.`);
    return {
      ...course,
      ...(warnings.length > 0 && { warnings }),
      ...(verdicts.length > 0 && { reuse_verdicts: verdicts }),
    };
  };
  const finish = async (action: string, found: FoundCourse) => {
    await audit.record({ type: 'admin', action, kind: 'course', id: found.course.id });
    return describe(found);
  };
  return {
    'course-create': async (args: Record<string, unknown>) =>
      finish('course-create', await courses.create(parseControlCommandArguments(newCourseSchema, args))),
    'course-change': async (args: Record<string, unknown>) => {
      const { course, ...change } = parseControlCommandArguments(changeArgs, args);
      return finish('course-change', await courses.change(course, change));
    },
    'course-end': async (args: Record<string, unknown>) =>
      finish('course-end', await courses.end(parseControlCommandArguments(courseArgs, args).course)),
    'course-list': async () => ({ courses: await courses.describeAll(await courses.list()) }),
    'course-show': async (args: Record<string, unknown>): Promise<ShownCourse> => {
      const found = await courses.get(parseControlCommandArguments(courseArgs, args).course);
      const course = await describe(found);
      return { ...course, jobs: course.state === 'running' ? await courseReports.get(found.course) : null };
    },
  };
}

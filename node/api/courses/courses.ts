/** This folder serves courses, which Galaxy's API does not have. This file has the JSON routes: /api/courses. */
import { UNCOMPRESSED } from '../../../protocol/runtime/http/response-compression.js';
import { courseChangeSchema, newCourseSchema } from '../../accounts/courses/rules.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { requireAdmin, requireAuthenticated } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { entityIdParam, parseRequestInput } from '../http/validation.js';

export const courseRoutes: ApiRouteRegistrar<'courses' | 'courseReports'> = (parent, { courses, courseReports }) => {
  const app = withRules(parent, { administration: true, ids: { id: null } });
  app.get('/api/courses', reads(UNCOMPRESSED), async (request) => {
    const { admin, view } = requireAuthenticated(request);
    if (admin || view === undefined) return courses.describeAll(await courses.list());
    const own = await courses.listFor(view);
    return courses.describeAll(own.filter(({ course }) => course.trainers.includes(view.account)));
  });

  app.post('/api/courses', UNCOMPRESSED, async (request) => {
    requireAdmin(request);
    return courses.describe(await courses.create(parseRequestInput(newCourseSchema, request.body)));
  });

  app.get('/api/courses/:id', reads(UNCOMPRESSED), async (request) => {
    const caller = requireAuthenticated(request);
    return courses.describe(await courses.getSupervised(entityIdParam(request.params), caller));
  });

  app.put('/api/courses/:id', UNCOMPRESSED, async (request) => {
    requireAdmin(request);
    const id = entityIdParam(request.params);
    return courses.describe(await courses.change(id, parseRequestInput(courseChangeSchema, request.body)));
  });

  app.delete('/api/courses/:id', async (request) => {
    requireAdmin(request);
    return courses.describe(await courses.end(entityIdParam(request.params)));
  });

  app.get('/api/courses/:id/jobs', reads(), async (request, reply) => {
    const caller = requireAuthenticated(request);
    const { course } = await courses.getSupervised(entityIdParam(request.params), caller);
    request.usesAdminRights = !course.trainers.includes(caller.account ?? '');
    reply.header('cache-control', 'no-store');
    return courseReports.get(course);
  });
};

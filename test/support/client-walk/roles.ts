/** The roles of the walk, with the pages that each of them opens. */
import { ADMIN_PAGES } from './admin-pages.js';
import { USER_PAGES } from './user-pages.js';
import { PUBLISHED_PAGES, SIGN_IN_PAGES } from './visitor-pages.js';
import type { PageTable } from './walker.js';

export const WALK_ROLES: { role: string; username?: string; tables: Record<string, PageTable> }[] = [
  { role: 'visitor', tables: { 'signing in': SIGN_IN_PAGES, 'published items': PUBLISHED_PAGES } },
  { role: 'user', username: 'ada', tables: USER_PAGES },
  { role: 'administrator', username: 'grace', tables: ADMIN_PAGES },
];

export const WALKED_ADDRESSES = WALK_ROLES.flatMap(({ tables }) => Object.values(tables).flatMap(Object.keys));

/** Data for the grids on the client's admin pages. Each takes search, sort and paging, and returns rows and a total. */

import type { FastifyRequest } from 'fastify';
import { z } from 'zod';
import { isAddressClaimed } from '../../../protocol/account/address-proof.js';
import type { AccountRecord } from '../../../protocol/account/records.js';
import { formatDuration } from '../../../protocol/runtime/text/amounts.js';
import { isEmailUnverified } from '../../accounts/admission/admission.js';
import { formatQuotaAmount } from '../../accounts/quotas.js';
import { listUserStorageSummaries } from '../../accounts/user-summary.js';
import type { ApiRouteRegistrar } from '../http/context.js';
import { requireAdmin } from '../http/required-caller.js';
import { reads, withRules } from '../http/route-rules.js';
import { integerParam, parseRequestInput } from '../http/validation.js';
import { formatGalaxySize, formatGalaxyTime } from '../serializers/time.js';

type Uses = 'accounts' | 'tables' | 'datatypes' | 'toolbox' | 'jobs' | 'signInTimes' | 'clock';
type Row = Record<string, unknown> & { id: string; deleted: boolean };

const query = z.object({
  limit: integerParam({ min: 1, max: 1000 }).default(25),
  offset: integerParam({ min: 0, max: 10_000_000 }).default(0),
  search: z.string().max(1000).default(''),
  sort_by: z.string().max(64).default('name'),
  sort_desc: z.enum(['true', 'false']).default('false'),
});
const lock = z.object({ active: z.boolean() });

export const adminGridRoutes: ApiRouteRegistrar<Uses> = (parent, deps) => {
  const app = withRules(parent, { administration: true });
  const { accounts, tables, datatypes, toolbox, jobs, signInTimes, clock } = deps;
  const { roles, quotas } = accounts;
  const groupNames = (ids: readonly string[]) => joinNames(ids.map((id) => roles.group(id)));

  const grids: [path: string, rows: () => Promise<Row[]> | Row[]][] = [
    [
      '/admin/roles_list',
      () => {
        const grants = roles
          .listGroups({ deleted: false })
          .flatMap((group) => group.roles.map((role) => ({ role, group })));
        const byRole = Map.groupBy(grants, ({ role }) => role);
        return both((deleted) => roles.list({ deleted })).map((role) => ({
          ...named(role),
          groups: joinNames(byRole.get(role.id)?.map(({ group }) => group) ?? []),
        }));
      },
    ],
    [
      '/admin/groups_list',
      () =>
        both((deleted) => roles.listGroups({ deleted })).map((group) => ({
          ...named(group),
          roles: joinNames(group.roles.map((id) => roles.get(id))),
        })),
    ],
    [
      '/admin/quotas_list',
      () =>
        both((deleted) => quotas.list({ deleted })).map((quota) => ({
          ...named(quota),
          amount: `${quota.defaultFor ? '=' : quota.operation} ${formatQuotaAmount(quota.amount)}`,
          groups: groupNames(quota.groups),
          default_type: quota.defaultFor,
        })),
    ],
    // Galaxy's custom forms are not supported, so this grid is always empty.
    ['/forms/forms_list', () => []],
  ];
  for (const [path, rows] of grids) {
    app.get(path, reads(), async (request) => {
      requireAdmin(request);
      return paged(request, await rows());
    });
  }

  /** Returns the values by which to sort, if the column's text is computed only for the rows of a page. */
  const getNumericOrder = async (request: FastifyRequest): Promise<ReadonlyMap<string, number> | undefined> => {
    const { sort_by: by } = parseRequestInput(query, request.query);
    if (by === 'last_login') return signInTimes.listLocal();
    if (by !== 'disk_usage') return undefined;
    return new Map((await listUserStorageSummaries(accounts)).map(({ id, bytes }) => [id, bytes]));
  };

  app.get('/admin/users_list', reads(), async (request) => {
    requireAdmin(request);
    const onIncomplete = () => request.caller.markIncomplete?.('unconfirmed');
    const all = await accounts.list({ deleted: 'either' }, onIncomplete);
    all.sort((a, b) => Number(a.deleted ?? false) - Number(b.deleted ?? false));
    const { rows, rows_total } = paged(request, all.map(userRow), await getNumericOrder(request));
    const signIns = await Promise.all(rows.map(({ id }) => signInTimes.find(id)));
    // Disk usage needs the account's view, so compute it only for the rows on this page.
    for (const [index, row] of rows.entries()) {
      const at = signIns[index];
      row.last_login = typeof at === 'number' ? `${formatDuration(Math.max(0, clock.now() - at))} ago` : at;
      row.external = accounts.vouched.get(row.id)?.state === 'active';
      row.disk_usage = formatGalaxySize((await accounts.homed.view(row.id)).usage().bytes);
      row.groups = roles
        .groupsOf(row.id)
        .map(({ name }) => name)
        .join(', ');
      row.roles = accounts.membershipsOf(row.id, 'routing').roles.join(', ');
    }
    return { rows, rows_total };
  });

  app.get('/admin/data_tables_list', reads({ readsTables: true }), async (request) => {
    requireAdmin(request);
    const data = tables.names().map((name) => ({
      name,
      files: (tables.definition(name)?.files ?? []).map((filename) => ({ filename })),
      tool_data_path: null,
      errors: null,
    }));
    return { data, message: '', status: '' };
  });
  for (const path of ['/data_manager/tool_data_table_items', '/data_manager/reload_tool_data_table']) {
    app.get(path, reads({ readsTables: true }), async (request) => {
      requireAdmin(request);
      const { table_name: name } = parseRequestInput(z.object({ table_name: z.string().max(1024) }), request.query);
      const table = tables.table(name);
      if (table === undefined) return { message: `There is no data table "${name}".`, status: 'error' };
      const columns = [...table.columns].map(([column]) => column);
      const items = table.rows.map((row) =>
        Object.fromEntries([...table.columns].map(([column, place]) => [column, row[place] ?? ''])),
      );
      return { data: { columns, items }, message: '', status: '' };
    });
  }
  app.get('/data_manager/data_managers_list', reads(), async (request) => {
    requireAdmin(request);
    const managers = toolbox.tools().filter((tool) => tool.dataManager !== undefined);
    const managed = new Set(managers.flatMap((tool) => tool.dataManager?.tables.map(({ name }) => name) ?? []));
    const dataManagers = managers.map(({ id, name, description }) => {
      return { id, name, description, toolUrl: `/?tool_id=${encodeURIComponent(id)}` };
    });
    const dataTables = [...managed].sort().map((name) => ({ name, managed: true }));
    return { dataManagers, dataTables, viewOnly: false, message: '', status: '' };
  });

  app.get('/admin/data_types_list', reads(), async (request) => {
    requireAdmin(request);
    const data = datatypes.all().map(({ extension, className, mimetype, displayInUpload }) => ({
      extension,
      type: className,
      mimetype,
      display_in_upload: displayInUpload,
    }));
    return { keys: ['extension', 'type', 'mimetype', 'display_in_upload'], data, message: '', status: '' };
  });

  // Lists the tool wrappers that failed to load.
  app.get('/api/tools/error_stack', reads({ readsTables: true }), async (request) => {
    requireAdmin(request);
    return toolbox.problems().map(({ file, line, message }) => ({
      file: line === undefined ? file : `${file}:${line}`,
      time: '',
      phase: 'loading',
      error: message,
    }));
  });

  app.get('/api/job_lock', reads(), async (request) => {
    requireAdmin(request);
    return { active: jobs.isLocked };
  });
  app.put('/api/job_lock', async (request) => {
    requireAdmin(request);
    jobs.lock(parseRequestInput(lock, request.body).active);
    return { active: jobs.isLocked };
  });
};

/** A deleted role or group gives nothing, and is left out. */
function joinNames(records: readonly (Pick<Named, 'name' | 'deleted'> | undefined)[]): string {
  return records.flatMap((one) => (one && !one.deleted ? one.name : [])).join(', ');
}

function both<T>(list: (deleted: boolean) => T[]): T[] {
  return [...list(false), ...list(true)];
}

function named({ id, name, deleted, users, ...more }: Named): Row {
  const { description = '', type = '' } = more;
  return { id, name, deleted, description, type, users: String(users.length), update_time: null };
}

interface Named {
  id: string;
  name: string;
  deleted: boolean;
  users: readonly string[];
  description?: string;
  type?: string;
}

function userRow(record: AccountRecord): Row {
  return {
    id: record.id,
    email: record.email,
    username: record.username,
    deleted: record.deleted ?? false,
    purged: record.purged,
    active: !isEmailUnverified(record),
    status: record.purged ? 'purged' : record.deleted ? 'deleted' : isAddressClaimed(record) ? 'unproved' : 'ok',
    create_time: formatGalaxyTime(record.createdAt),
  };
}

/** Filters, sorts and pages grid rows. The search accepts words, `field:word` and `is:deleted`. */
function paged(
  request: FastifyRequest,
  rows: Row[],
  order?: ReadonlyMap<string, number>,
): { rows: Row[]; rows_total: number } {
  const { limit, offset, search, sort_by: by, sort_desc } = parseRequestInput(query, request.query);
  const words: string[] = search.toLowerCase().match(/(?:[^\s"']+|"[^"]*"|'[^']*')+/g) ?? [];
  const wantsDeleted = words.includes('is:deleted');
  const fits = (row: Row) =>
    row.deleted === wantsDeleted &&
    words.every((word) => {
      if (word.startsWith('is:')) return true;
      const [, field, text = ''] = /^(?:(\w+):)?(.*)$/.exec(word.replace(/["']/g, '')) ?? [];
      const values = field === undefined ? Object.values(row) : [row[field]];
      return values.some((value) => typeof value === 'string' && value.toLowerCase().includes(text));
    });
  const key = (row: Row) => (order ? (order.get(row.id) ?? 0) : String(row[by] ?? '').toLowerCase());
  const found = rows.filter(fits).sort((a, b) => (key(a) < key(b) ? -1 : Number(key(a) > key(b))));
  if (sort_desc === 'true') found.reverse();
  return { rows: found.slice(offset, offset + limit), rows_total: found.length };
}

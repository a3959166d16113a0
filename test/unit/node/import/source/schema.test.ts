import { expect, it } from 'vitest';
import { identifyGalaxySchema } from '../../../../../node/import/source/schema.js';

function identify(stated: { heads?: string[]; version?: number }, hasUsers = true) {
  const tables: Record<string, unknown> = {
    galaxy_user: hasUsers,
    alembic_version: stated.heads,
    migrate_version: stated.version,
  };
  return identifyGalaxySchema({
    has: (table) => Boolean(tables[table]),
    query: async (sql) =>
      sql.includes('alembic_version')
        ? (stated.heads ?? []).map((head) => ({ id: 0, version_num: head }))
        : [{ id: 0, version: stated.version }],
  });
}

it.each([
  [{ version: 172 }, '21.01'],
  [{ version: 174 }, 'before 21.05 (174)'],
  [{ version: 180, heads: ['d4a650f47a3c'] }, '22.01'],
  [{ version: 180, heads: ['d4a650f47a3c', '186d4835587b'] }, '22.05'],
  [{ heads: ['04288b6a5b25', '570bce1e82f9'] }, 'before 24.2 (570bce1e82f9)'],
  [{ heads: ['6925fe4c8a17', 'd4a650f47a3c'] }, '26.1'],
  [{ heads: ['fac9c76612f9'] }, '26.1'],
  [{ heads: ['e96dd6fd5863'] }, 'before 26.2 (e96dd6fd5863)'],
  [{ heads: ['8d1f0c7a4b2e'] }, '26.2'],
])('recognises %j as %s', async (stated, name) => {
  expect((await identify(stated)).name).toBe(name);
});

it.each([
  [{ version: 171 }, 'version 171', 'Upgrade Galaxy to release 21.01'],
  [{ version: 181 }, 'version 181', 'Upgrade galaxy-node'],
  [{ version: 180, heads: ['6925fe4c8a17', '0123456789ab'] }, 'revision 0123456789ab', 'Upgrade galaxy-node'],
  [{ heads: ['d4a650f47a3c'] }, 'no version', 'database_connection'],
])('rejects %j by name', async (stated, name, remedy) => {
  await expect(identify(stated)).rejects.toMatchObject({
    code: 'galaxy-source/unknown-schema',
    message: expect.stringContaining(name),
    mend: expect.stringContaining(remedy),
  });
});

it("rejects another program's database", async () => {
  await expect(identify({ heads: ['6925fe4c8a17'] }, false)).rejects.toThrow('no table of users');
});

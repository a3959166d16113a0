/** Checks that what an earlier release stored is unchanged after an upgrade. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { interpretLogEntry } from '../../../protocol/account/entries.js';
import { eventually } from '../stand-alone.js';
import { readStoredEntries } from './stored-folder.js';
import type { UpgradeTestUser } from './user.js';

/** Fields that change without a user's action. The institution's copying of a library changes `update_time`. */
const CHANGING_FIELDS = /^(generate_time|generate_version|create_time_pretty|update_time)$/;

/**
 * Applies the changes that the changelog lists: a workflow's UUIDs have version 4, a finished run is `completed`, and a
 * page that was saved without an `edit_source` has none.
 */
function toPresentForm(path: string, key: string, value: unknown): unknown {
  if (path.startsWith('/api/pages/') && key === 'edit_source') return null;
  const isRun = path.startsWith('/api/invocations/');
  if (isRun && key === '') return { ...(value as object), state: 'completed' };
  const isOfWorkflow = isRun ? key === 'workflow_step_uuid' : path.startsWith('/api/workflows/') && key === 'uuid';
  return isOfWorkflow && typeof value === 'string' ? value.replace(/(?<=^.{14})8/, '4') : value;
}

/** The responses of an earlier release, which later versions must repeat. They may add fields. */
export class RememberedResponses {
  private readonly responses: { user: UpgradeTestUser; path: string; body: object }[] = [];

  async remember(user: UpgradeTestUser, ...paths: string[]): Promise<void> {
    for (const path of paths) {
      const text = JSON.stringify(await user.script.api(path));
      const body = JSON.parse(text, (key, value) =>
        CHANGING_FIELDS.test(key) ? undefined : toPresentForm(path, key, value),
      );
      expect(Object.keys(body), path).not.toEqual([]);
      this.responses.push({ user, path, body });
    }
  }

  async expectRepeated(): Promise<void> {
    for (const { user, path, body } of this.responses) {
      expect.soft(await eventually(`${path} is served`, () => user.script.api(path)), path).toMatchObject(body);
    }
  }
}

/**
 * Checks that this version's schemas accept every log entry of a stopped program, with all its fields. Returns the
 * entries' types.
 */
export async function expectEntriesKnown(dataFolder: string): Promise<string[]> {
  // Read a copy, so that the program finds its store exactly as the release left it.
  const copy = `${dataFolder}-copy`;
  cpSync(join(dataFolder, 'store'), join(copy, 'store'), { recursive: true });
  const entries = await readStoredEntries(copy);
  expect(entries.length).toBeGreaterThan(50);
  for (const { type, payload } of entries)
    expect.soft(interpretLogEntry(type, payload).known, type).toMatchObject(payload);
  return [...new Set(entries.map(({ type }) => type))];
}

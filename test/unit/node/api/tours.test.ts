/** Tests interactive tours, both built-in and loaded from `tours.folder`. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { BUILT_IN_TOURS } from '../../../../node/data/tours/built-in-tours.js';
import { readTour } from '../../../../node/data/tours/tour.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-tours-'));
});

afterEach(async () => {
  await closeTestApis();
  rmSync(folder, { recursive: true, force: true });
});

const TOUR = `
id: ours
name: Our course
description: For the first day
title_default: Day one
tags: [course]
requirements: [logged_in]
steps:
  - intro: Hello
  - title: Tools
    element: "#activity-tools"
    content: Here they are
    position: right
    postclick: ["#activity-tools"]
`;

it('lists built-in and custom tours, and normalises their alternative field names', async () => {
  writeFileSync(join(folder, 'course.yml'), TOUR);
  writeFileSync(join(folder, 'broken.yaml'), 'name: [');
  writeFileSync(join(folder, 'notes.txt'), 'no tour');
  const { user } = await openTestApi({ 'tours.folder': folder });
  const ana = await user('ana');
  const listed = (await ana.get('/api/tours')).body as unknown as { id: string }[];
  expect(listed.map(({ id }) => id)).toEqual([...Object.keys(BUILT_IN_TOURS), 'course']);
  expect(listed.at(-1)).toEqual({
    ...{ id: 'course', name: 'Our course', description: 'For the first day' },
    ...{ tags: ['course'], requirements: ['logged_in'] },
  });
  expect((await ana.get('/api/tours/course')).body).toMatchObject({
    name: 'Our course',
    title_default: 'Day one',
    steps: [
      { title: 'Day one', content: 'Hello', orphan: true, element: null },
      { title: 'Tools', placement: 'right', orphan: false, postclick: ['#activity-tools'] },
    ],
  });
  expect((await ana.get('/api/tours/broken')).status).toBe(404);
});

it('an administrator can reload a tour, and an invalid file changes nothing', async () => {
  const { user } = await openTestApi({ 'tours.folder': folder });
  const [ana, root] = [await user('ana'), await user('root', { admin: true })];
  writeFileSync(join(folder, 'course.yml'), TOUR);
  expect((await ana.post('/api/tours/course', {})).status).toBe(403);
  expect((await ana.get('/api/tours/course')).status).toBe(404);
  expect((await root.post('/api/tours/course', {})).body).toMatchObject({ name: 'Our course' });
  writeFileSync(join(folder, 'course.yml'), TOUR.replace('element:', 'component:'));
  const rejected = await root.post('/api/tours/course', {});
  expect(rejected.status).toBe(400);
  expect(rejected.text).toContain('steps.1.component');
  expect((await ana.get('/api/tours/course')).status).toBe(200);
  expect((await root.post('/api/tours/..%2Fcourse', {})).status).toBe(404);
});

it('resolves a step’s component to a selector, and rejects missing or unknown arguments', () => {
  const stepOf = (component: string) => readTour(JSON.stringify({ name: 'a', steps: [{ component }] }), 'a').steps[0];
  expect(stepOf('upload.start')).toMatchObject({ element: '#activity-upload', orphan: false });
  expect(stepOf('history_panel.item(hid=2, state=ok).edit_button')?.element).toContain(
    '[data-hid="2"][data-state="ok"] .edit-btn',
  );
  for (const bad of ['upload.row', 'upload.start(n=1)', 'constructor'])
    expect(() => stepOf(bad)).toThrow('wrong arguments');
});

it('updates the selectors that changed after Galaxy 24', () => {
  const { steps } = readTour('{name: a, steps: [{element: div .params-btn, postclick: ["#btn-start"]}]}', 'a');
  expect(steps).toMatchObject([{ element: 'div .info-btn', postclick: ['#regular #btn-start'] }]);
});

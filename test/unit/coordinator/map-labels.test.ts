import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { listMarkerLabelCandidates, placeLabels } from '../../../coordinator/dashboard/app/labels.js';

const MAP = { width: 700, height: 400, covered: [] };
const widthOf = (text: string) => text.length * 7;

it('names a pair of nodes, counts a larger group, and shortens names on a crowded map', () => {
  const names = ['Uppsala University', 'University of Oslo', 'EMBL'];
  expect(listMarkerLabelCandidates(names.slice(0, 2), false)[0]).toBe('Uppsala, Oslo');
  expect(listMarkerLabelCandidates(names, false)).toEqual(['Uppsala University +2', 'Uppsala +2']);
  expect(listMarkerLabelCandidates(names, true)).toEqual(['Uppsala +2']);
});

it('keeps labels on the map and apart, and always names a lone marker', async () => {
  const marker = fc.record({
    at: fc.tuple(fc.nat(MAP.width), fc.nat(MAP.height)),
    texts: fc.tuple(fc.string({ minLength: 1, maxLength: 30 })),
  });
  const property = fc.property(fc.array(marker, { minLength: 1, maxLength: 200, size: 'max' }), (markers) => {
    expect(placeLabels(markers.slice(0, 1), MAP, widthOf)[0]).toBeDefined();
    const labels = placeLabels(markers, MAP, widthOf);
    const boxes = markers.flatMap(({ at: [x, y] }, index) => {
      const label = labels[index];
      return label ? [{ left: x + label.x, right: x + label.x + widthOf(label.text), y: y + label.y }] : [];
    });
    expect(boxes.filter(({ left, right, y }) => left < 0 || right > MAP.width || y < 7 || y > MAP.height - 7)).toEqual(
      [],
    );
    expect(
      boxes.filter((a) =>
        boxes.some((b) => a !== b && a.left < b.right && b.left < a.right && Math.abs(a.y - b.y) < 14),
      ),
    ).toEqual([]);
  });
  await fc.assert(property, { seed: 1, numRuns: 30 });
});

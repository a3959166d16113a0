/**
 * A workflow as an SVG picture, for reports, pages and slides: a box for each step where its author put it, and a line for
 * each connection. Pure.
 */
import { escapeXml } from '../../protocol/runtime/text/text.js';
import type { WorkflowDefinition, WorkflowStep } from './definition.js';

const BOX = { width: 200, height: 48 };
const MARGIN = 20;
const LETTERS_MAX = 26;
/** The editor's canvas is far smaller. */
const PLACE_MAX = 1_000_000;

interface Place {
  left: number;
  top: number;
}

/** `titleOf`: what the step is called where it has no label. */
export function pictureOf({ name, steps }: WorkflowDefinition, titleOf: (step: WorkflowStep) => string): string {
  const places = steps.map(({ position }, index) => placeIn(position) ?? placeInRow(index));
  const lines = steps.flatMap(({ connections }, index) =>
    connections.flatMap(({ from }) => {
      const [start, end] = [places[from.step], places[index]];
      return start && end ? [line(start, end)] : [];
    }),
  );
  const boxes = steps.map((step, index) =>
    box(places[index] as Place, `${index + 1}: ${step.label || titleOf(step)}`, step.type === 'tool'),
  );
  const left = Math.min(0, ...places.map((place) => place.left)) - MARGIN;
  const top = Math.min(0, ...places.map((place) => place.top)) - MARGIN;
  const width = Math.max(0, ...places.map((place) => place.left)) + BOX.width + MARGIN - left;
  const height = Math.max(0, ...places.map((place) => place.top)) + BOX.height + MARGIN - top;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="${left} ${top} ${width} ${height}" width="${width}" height="${height}"`,
    ' font-family="sans-serif" font-size="13">',
    `<title>${escapeXml(name)}</title>`,
    ...lines,
    ...boxes,
    '</svg>\n',
  ].join('');
}

function placeIn(position: unknown): Place | undefined {
  const { left, top } = (position ?? {}) as Partial<Record<keyof Place, unknown>>;
  const isPlace = [left, top].every((one) => typeof one === 'number' && Math.abs(one) <= PLACE_MAX);
  return isPlace ? { left: Math.round(left as number), top: Math.round(top as number) } : undefined;
}

/** Files that were written by hand say no places. */
function placeInRow(index: number): Place {
  return { left: index * (BOX.width + 3 * MARGIN), top: 0 };
}

function line(from: Place, to: Place): string {
  const [x1, y1] = [from.left + BOX.width, from.top + BOX.height / 2];
  const [x2, y2] = [to.left, to.top + BOX.height / 2];
  const bend = Math.max(40, Math.abs(x2 - x1) / 2);
  const path = `M${x1} ${y1}C${x1 + bend} ${y1} ${x2 - bend} ${y2} ${x2} ${y2}`;
  return `<path d="${path}" fill="none" stroke="#25537b" stroke-width="2"/>`;
}

function box({ left, top }: Place, title: string, isTool: boolean): string {
  const letters = [...title];
  const shown = letters.length > LETTERS_MAX ? `${letters.slice(0, LETTERS_MAX - 1).join('')}…` : title;
  const [fill, ink] = isTool ? ['#25537b', '#ffffff'] : ['#ebf3f9', '#2c3143'];
  return [
    `<rect x="${left}" y="${top}" width="${BOX.width}" height="${BOX.height}" rx="4" fill="${fill}" stroke="#25537b"/>`,
    `<text x="${left + 10}" y="${top + 29}" fill="${ink}">${escapeXml(shown)}</text>`,
  ].join('');
}

/**
 * Draws a workflow as SVG for reports, pages and slides: a box for each step at its editor position, and a line for
 * each connection. No I/O.
 */
import { escapeXml } from '../../protocol/runtime/text/text.js';
import type { WorkflowDefinition, WorkflowStep } from './definition.js';

const BOX = { width: 200, height: 48 };
const MARGIN = 20;
const LETTERS_MAX = 26;
/** Largest accepted step coordinate, far beyond the size of the editor's canvas. */
const COORDINATE_MAX = 1_000_000;

interface Point {
  left: number;
  top: number;
}

/** Renders a workflow as an SVG image. The callback supplies the title of a step that has no label. */
export function renderWorkflowSvg(
  { name, steps }: WorkflowDefinition,
  getTitle: (step: WorkflowStep) => string,
): string {
  const points = steps.map(({ position }, index) => parsePosition(position) ?? defaultPosition(index));
  const lines = steps.flatMap(({ connections }, index) =>
    connections.flatMap(({ from }) => {
      const [start, end] = [points[from.step], points[index]];
      return start && end ? [line(start, end)] : [];
    }),
  );
  const boxes = steps.map((step, index) =>
    box(points[index] as Point, `${index + 1}: ${step.label || getTitle(step)}`, step.type === 'tool'),
  );
  const left = Math.min(0, ...points.map((point) => point.left)) - MARGIN;
  const top = Math.min(0, ...points.map((point) => point.top)) - MARGIN;
  const width = Math.max(0, ...points.map((point) => point.left)) + BOX.width + MARGIN - left;
  const height = Math.max(0, ...points.map((point) => point.top)) + BOX.height + MARGIN - top;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="${left} ${top} ${width} ${height}" width="${width}" height="${height}"`,
    ' font-family="sans-serif" font-size="13">',
    `<title>${escapeXml(name)}</title>`,
    ...lines,
    ...boxes,
    '</svg>\n',
  ].join('');
}

function parsePosition(position: unknown): Point | undefined {
  const { left, top } = (position ?? {}) as Partial<Record<keyof Point, unknown>>;
  const isPlace = [left, top].every((one) => typeof one === 'number' && Math.abs(one) <= COORDINATE_MAX);
  return isPlace ? { left: Math.round(left as number), top: Math.round(top as number) } : undefined;
}

/** Returns a default position in one row, for hand-written workflows without positions. */
function defaultPosition(index: number): Point {
  return { left: index * (BOX.width + 3 * MARGIN), top: 0 };
}

function line(from: Point, to: Point): string {
  const [x1, y1] = [from.left + BOX.width, from.top + BOX.height / 2];
  const [x2, y2] = [to.left, to.top + BOX.height / 2];
  const bend = Math.max(40, Math.abs(x2 - x1) / 2);
  const path = `M${x1} ${y1}C${x1 + bend} ${y1} ${x2 - bend} ${y2} ${x2} ${y2}`;
  return `<path d="${path}" fill="none" stroke="#25537b" stroke-width="2"/>`;
}

function box({ left, top }: Point, title: string, isTool: boolean): string {
  const letters = [...title];
  const shown = letters.length > LETTERS_MAX ? `${letters.slice(0, LETTERS_MAX - 1).join('')}…` : title;
  const [fill, ink] = isTool ? ['#25537b', '#ffffff'] : ['#ebf3f9', '#2c3143'];
  return [
    `<rect x="${left}" y="${top}" width="${BOX.width}" height="${BOX.height}" rx="4" fill="${fill}" stroke="#25537b"/>`,
    `<text x="${left + 10}" y="${top + 29}" fill="${ink}">${escapeXml(shown)}</text>`,
  ].join('');
}

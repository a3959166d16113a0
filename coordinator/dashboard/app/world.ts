/** The geometry of the map. The world is projected once onto a plane of fixed size, and a view is a scale and a shift of that. */
import { geoNaturalEarth1, geoPath } from 'd3-geo';
import { feature, mesh } from 'topojson-client';
import atlasText from 'world-atlas/countries-110m.json?raw';
import type { NodeRow, Place } from '../../watch/views.js';
import { type Standing, standingOf, WORST_FIRST } from './standing.js';

type Topology = Parameters<typeof mesh>[0];
type Shape = Topology['objects'][string];
export type Point = [x: number, y: number];

/** `x` and `y` are the point of the plane that is in the middle. */
export interface View {
  x: number;
  y: number;
  scale: number;
}

const atlas: Topology = JSON.parse(atlasText);
const projection = geoNaturalEarth1().scale(180).translate([0, 0]);
const draw = geoPath(projection).digits(1);
const countries = atlas.objects.countries as Parameters<typeof mesh>[1];

export const LAND = draw(feature(atlas, atlas.objects.land as Shape)) ?? '';
export const BORDERS = draw(mesh(atlas, countries, (a, b) => a !== b)) ?? '';
export const SCALE_MAX = 40;
/** Markers that would be closer than this become one. */
const CROWD_PX = 34;
const MARGIN_SHARE = 0.07;

/** The place of a node stays the same object over updates. */
const projected = new WeakMap<Place, Point>();

export function project(place: Place): Point {
  const point = projected.get(place) ?? projection([place.lon, place.lat]) ?? [0, 0];
  projected.set(place, point);
  return point;
}

/** The inhabited world. */
export function wholeView(width: number, height: number): View {
  return { x: 30, y: -35, scale: Math.min(width / 900, height / 430) };
}

export function viewOver(points: readonly Point[], width: number, height: number, scaleMax: number): View {
  if (points.length === 0) return wholeView(width, height);
  const [xs, ys] = [points.map(([x]) => x), points.map(([, y]) => y)];
  const [left, right, top, bottom] = [Math.min(...xs), Math.max(...xs), Math.min(...ys), Math.max(...ys)];
  const margin = 2 * MARGIN_SHARE * width;
  const scale = Math.min(scaleMax, (width - margin) / (right - left), (height - margin) / (bottom - top));
  return { x: (left + right) / 2, y: (top + bottom) / 2, scale };
}

export interface Crowd {
  at: Point;
  /** The worst among its nodes. */
  standing: Standing;
  members: { node: NodeRow; point: Point }[];
}

/** Each node joins a crowd nearby or begins one. A grid finds the neighbours, so the work grows with the number of nodes. */
export function crowdsOf(nodes: Iterable<NodeRow>, scale: number): Crowd[] {
  const reach = CROWD_PX / scale;
  const grid = new Map<number, Crowd[]>();
  const crowds: Crowd[] = [];
  for (const node of nodes) {
    if (node.location === null) continue;
    const point = project(node.location);
    const standing = standingOf(node);
    const cell = Math.floor(point[0] / reach) * 10_000 + Math.floor(point[1] / reach);
    const isNear = ({ at }: Crowd) => Math.hypot(at[0] - point[0], at[1] - point[1]) < reach;
    let crowd: Crowd | undefined;
    for (const step of NEIGHBOURS) crowd ??= grid.get(cell + step)?.find(isNear);
    if (crowd === undefined) {
      crowd = { at: point, standing, members: [] };
      crowds.push(crowd);
      grid.set(cell, [...(grid.get(cell) ?? []), crowd]);
    }
    crowd.members.push({ node, point });
    if (WORST_FIRST.indexOf(standing) < WORST_FIRST.indexOf(crowd.standing)) crowd.standing = standing;
  }
  return crowds;
}

const NEIGHBOURS = [0, -10_000, 10_000].flatMap((column) => [column, column - 1, column + 1]);

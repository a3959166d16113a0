/**
 * The geometry of the map. The world is projected once onto a plane of fixed size, and a view is a scale and a shift of
 * that.
 */
import { geoNaturalEarth1, geoPath } from 'd3-geo';
import { feature, mesh } from 'topojson-client';
import atlasText from 'world-atlas/countries-110m.json?raw';
import type { DashboardNodeRow, MapCoordinates } from '../../watch/views.js';
import { getNodeStatus, type NodeDisplayStatus, STATUSES_BY_SEVERITY } from './node-status.js';

type Topology = Parameters<typeof mesh>[0];
type Shape = Topology['objects'][string];
export type Point = [x: number, y: number];

/** The visible part of the map. `x` and `y` are its centre on the projected plane. */
export interface MapViewport {
  x: number;
  y: number;
  scale: number;
}

const atlas: Topology = JSON.parse(atlasText);
const projection = geoNaturalEarth1().scale(180).translate([0, 0]);
const draw = geoPath(projection).digits(1);
const countries = atlas.objects.countries as Parameters<typeof mesh>[1];

export const LAND_SVG_PATH = draw(feature(atlas, atlas.objects.land as Shape)) ?? '';
export const BORDERS_SVG_PATH = draw(mesh(atlas, countries, (a, b) => a !== b)) ?? '';
export const MAP_ZOOM_MAX = 40;
/** Markers closer than this many pixels are merged into a cluster. */
const CLUSTER_PX = 34;
const MARGIN_SHARE = 0.07;

/** Cache of projected points. A node's location keeps its object identity across updates. */
const projected = new WeakMap<MapCoordinates, Point>();

export function projectToMapPlane(place: MapCoordinates): Point {
  const point = projected.get(place) ?? projection([place.lon, place.lat]) ?? [0, 0];
  projected.set(place, point);
  return point;
}

/** Returns a view that shows the whole inhabited world. */
export function getWorldView(width: number, height: number): MapViewport {
  return { x: 30, y: -35, scale: Math.min(width / 900, height / 430) };
}

export function fitViewToPoints(
  points: readonly Point[],
  width: number,
  height: number,
  scaleMax: number,
): MapViewport {
  if (points.length === 0) return getWorldView(width, height);
  const [xs, ys] = [points.map(([x]) => x), points.map(([, y]) => y)];
  const [left, right, top, bottom] = [Math.min(...xs), Math.max(...xs), Math.min(...ys), Math.max(...ys)];
  const margin = 2 * MARGIN_SHARE * width;
  const scale = Math.min(scaleMax, (width - margin) / (right - left), (height - margin) / (bottom - top));
  return { x: (left + right) / 2, y: (top + bottom) / 2, scale };
}

export interface MapMarkerCluster {
  at: Point;
  /** The most severe status among the cluster's nodes. */
  standing: NodeDisplayStatus;
  members: { node: DashboardNodeRow; point: Point }[];
}

/** Groups nearby nodes into clusters. A grid index keeps the cost linear in the number of nodes. */
export function clusterNodes(nodes: Iterable<DashboardNodeRow>, scale: number): MapMarkerCluster[] {
  const reach = CLUSTER_PX / scale;
  const grid = new Map<number, MapMarkerCluster[]>();
  const clusters: MapMarkerCluster[] = [];
  for (const node of nodes) {
    if (node.location === null) continue;
    const point = projectToMapPlane(node.location);
    const standing = getNodeStatus(node);
    const cell = Math.floor(point[0] / reach) * 10_000 + Math.floor(point[1] / reach);
    const isNear = ({ at }: MapMarkerCluster) => Math.hypot(at[0] - point[0], at[1] - point[1]) < reach;
    let cluster: MapMarkerCluster | undefined;
    for (const step of NEIGHBOURS) cluster ??= grid.get(cell + step)?.find(isNear);
    if (cluster === undefined) {
      cluster = { at: point, standing, members: [] };
      clusters.push(cluster);
      grid.set(cell, [...(grid.get(cell) ?? []), cluster]);
    }
    cluster.members.push({ node, point });
    if (STATUSES_BY_SEVERITY.indexOf(standing) < STATUSES_BY_SEVERITY.indexOf(cluster.standing))
      cluster.standing = standing;
  }
  return clusters;
}

const NEIGHBOURS = [0, -10_000, 10_000].flatMap((column) => [column, column - 1, column + 1]);

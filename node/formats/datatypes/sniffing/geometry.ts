/** Sniffers for solids, meshes and grids, which have a text header followed by text or binary data. */
import type { SniffedFileSample } from './sample.js';
import { isNumber, splitOnWhitespace } from './values.js';

const HEADER_LINES_MAX = 500;

/** Returns the header lines of a file whose body may be binary. */
function headOf(sample: SniffedFileSample): string[] {
  return sample.bytes
    .subarray(0, 100_000)
    .toString('latin1')
    .split(/\r?\n/, HEADER_LINES_MAX + 3)
    .map((line) => line.slice(0, 2000).trim());
}

export const createPlyMeshSniffer =
  (encoding: 'ascii' | 'binary') =>
  (sample: SniffedFileSample): boolean => {
    const [first, format = '', ...more] = sample.has(0, 'ply') ? headOf(sample) : [];
    const end = more.indexOf('end_header');
    if (first !== 'ply' || !format.includes(encoding) || end < 0) return false;
    return more.slice(0, end).every((line) => /^(?:comment|obj_info|element|property)\b/.test(line));
  };

const KINDS = /STRUCTURED_GRID|POLYDATA|STRUCTURED_POINTS|RECTILINEAR_GRID/;

export const createVtkFileSniffer =
  (encoding: 'ASCII' | 'BINARY') =>
  (sample: SniffedFileSample): boolean => {
    if (!sample.bytes.subarray(0, 256).includes('vtk')) return false;
    const [first = '', , format = '', fourth = '', fifth = ''] = headOf(sample);
    return first.includes('vtk') && format.includes(encoding) && KINDS.test(fourth || fifth);
  };

export const isNeperTessellation = (sample: SniffedFileSample): boolean => sample.has(0, '***tess');
export const isNeperRasterTessellation = (sample: SniffedFileSample): boolean => sample.has(0, '***tesr');
export const isGmsh = (sample: SniffedFileSample): boolean => sample.has(0, '$MeshFormat');
export const isGocad = (sample: SniffedFileSample): boolean => sample.has(0, 'GOCAD SGrid');

export function isFeflow(sample: SniffedFileSample): boolean {
  return /^PROBLEM:/.test(sample.lines[0] ?? '') && sample.lines.slice(0, 10).some((line) => line.startsWith('CLASS'));
}

/** Whether the file is an ESRI ASCII raster, whose header gives its size and position. */
export function isAsciiRaster(sample: SniffedFileSample): boolean {
  if (!/^\s*ncols\s/i.test(sample.lines[0] ?? '')) return false;
  const rows = sample.lines.slice(0, 5).map(splitOnWhitespace);
  const names = rows.map(([name = '']) => name.toLowerCase());
  const corners = /^ncols nrows xll(?:corner|center) yll(?:corner|center) cellsize$/;
  return corners.test(names.join(' ')) && rows.every((row) => row.length === 2 && isNumber(row[1]));
}

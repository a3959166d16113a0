/** Places names beside the map's markers, so that none covers a marker or another name, or leaves the map. */

export interface MapBoundingBox {
  x: number;
  y: number;
  width: number;
  height: number;
}

export interface MarkerLabelOptions {
  at: readonly [x: number, y: number];
  /** Candidate label texts, longest first. */
  texts: readonly string[];
}

/** A positioned label. `x` and `y` are the middle of the text's left edge, relative to the marker. */
export interface PositionedMapLabel {
  text: string;
  x: number;
  y: number;
}

const LINE_PX = 14;
const MARKER_PX = 11;
const GAP_PX = 14;
const MARGIN_PX = 10;
const NAME_CHARS_MAX = 30;

function shortened(name: string): string {
  const letters = [...name];
  return letters.length > NAME_CHARS_MAX
    ? `${letters
        .slice(0, NAME_CHARS_MAX - 1)
        .join('')
        .trimEnd()}…`
    : name;
}

/**
 * Returns a marker's candidate labels, best first: both names of a pair, then the first name with a count of the
 * others.
 */
export function listMarkerLabelCandidates(names: readonly string[], isMapCrowded: boolean): string[] {
  const brief = names.slice(0, 2).map((name) => shortened(name.replace(/^(The )?University of | University$/, '')));
  const others = names.length > 1 ? ` +${names.length - 1}` : '';
  const pair = names.length === 2 ? [brief.join(', ')] : [];
  const full = isMapCrowded ? [] : [`${shortened(names[0] ?? '')}${others}`];
  return [...new Set([...pair, ...full, `${brief[0]}${others}`])];
}

function overlap(a: MapBoundingBox, b: MapBoundingBox): boolean {
  return a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height;
}

/** Positions the labels without overlap, earlier markers first. A marker with no free side gets no label. */
export function placeLabels(
  markers: readonly MarkerLabelOptions[],
  map: { width: number; height: number; covered: readonly MapBoundingBox[] },
  widthOf: (text: string) => number,
): (PositionedMapLabel | undefined)[] {
  const size = 2 * MARKER_PX;
  const taken = markers.map(({ at: [x, y] }) => ({ x: x - MARKER_PX, y: y - MARKER_PX, width: size, height: size }));
  taken.push(...map.covered);
  const isInside = ({ x, y, width, height }: MapBoundingBox) =>
    x >= 0 && y >= 0 && x + width <= map.width && y + height <= map.height;
  const row = MARKER_PX + LINE_PX / 2;
  return markers.map(({ at, texts }) => {
    for (const text of texts) {
      const width = widthOf(text);
      const beside = [GAP_PX, -GAP_PX - width].map((x) => ({ x, y: 0 }));
      const centred = Math.min(Math.max(-width / 2, -at[0]), map.width - at[0] - width);
      const stacked = [centred, -MARKER_PX, MARKER_PX - width].flatMap((x) => [row, -row].map((y) => ({ x, y })));
      for (const { x, y } of [...beside, ...stacked]) {
        const box = { x: at[0] + x, y: at[1] + y - LINE_PX / 2, width, height: LINE_PX };
        // The margin keeps a name clearly nearer to its own marker than to the next one.
        const padded = {
          ...box,
          x: box.x - (x === GAP_PX ? 0 : MARGIN_PX),
          width: width + (y === 0 ? 1 : 2) * MARGIN_PX,
        };
        if (!isInside(box) || taken.some((other) => overlap(padded, other))) continue;
        taken.push(box);
        return { text, x, y };
      }
    }
    return undefined;
  });
}

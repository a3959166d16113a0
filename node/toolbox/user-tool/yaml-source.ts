/**
 * Parses YAML and maps each path in the value to its source position. Aliases are rejected: tools do not need them, and
 * they let a small file expand enormously.
 */
import { isMap, isPair, isScalar, isSeq, LineCounter, type Node, parseDocument } from 'yaml';
import { sanitiseForDisplay } from '../../../protocol/runtime/errors.js';
import { invalidWrapperError, type WrapperSourcePosition } from '../errors.js';

export type YamlPath = readonly PropertyKey[];

const BYTES_MAX = 1024 * 1024;
const DEPTH_MAX = 50;

export class ParsedYamlWithPositions {
  private readonly lines = new LineCounter();
  private readonly root: Node | null;
  readonly value: unknown;

  /**
   * Parses the YAML text.
   * @throws `toolbox/wrapper`
   */
  constructor(
    readonly text: string,
    readonly file: string,
  ) {
    if (text.length > BYTES_MAX) throw invalidWrapperError(`it is larger than ${BYTES_MAX} bytes`, { file, line: 1 });
    try {
      const document = parseDocument(text, { lineCounter: this.lines, uniqueKeys: true, prettyErrors: false });
      const [error] = document.errors;
      if (error) {
        const { line, col } = this.lines.linePos(error.pos[0]);
        const deep = /call stack/.test(error.message);
        const reason = deep
          ? 'it is nested too deeply'
          : `it is not well-formed YAML: ${sanitiseForDisplay(error.message)}`;
        throw invalidWrapperError(reason, { file, line, column: col });
      }
      this.root = document.contents;
      checkDepth(this.root, 0);
      this.value = document.toJS({ maxAliasCount: 0 });
    } catch (error) {
      if (error instanceof RangeError) throw invalidWrapperError('it is nested too deeply', { file, line: 1 });
      if (error instanceof ReferenceError)
        throw invalidWrapperError('YAML aliases (*name) are not allowed', { file, line: 1 });
      throw error;
    }
  }

  /** Returns the location of the value at `path`, or of its deepest existing ancestor. */
  spot(path: YamlPath): WrapperSourcePosition {
    return { file: this.file, ...this.at(this.find(path).start) };
  }

  /** Returns a scalar as it was written, so that the version `1.0` does not become `1`. */
  writtenText(path: YamlPath): string | undefined {
    const { node } = this.find(path);
    return isScalar(node) && node.value !== null ? node.source : undefined;
  }

  /** Returns the location of a key in the mapping at `path`. */
  keySpot(path: YamlPath, key: string): WrapperSourcePosition {
    const { node } = this.find(path);
    const pair = isMap(node)
      ? node.items.find((item) => isScalar(item.key) && String(item.key.value) === key)
      : undefined;
    const start = isPair(pair) && isScalar(pair.key) ? pair.key.range?.[0] : undefined;
    return start === undefined ? this.spot(path) : { file: this.file, ...this.at(start) };
  }

  /**
   * Returns where a string's content starts: below the header for a block scalar (`|`), otherwise at the scalar itself.
   */
  textSpot(path: YamlPath): { spot: WrapperSourcePosition; isBlock: boolean } {
    const { node } = this.find(path);
    const spot = this.spot(path);
    const isBlock = isScalar(node) && node.type === 'BLOCK_LITERAL';
    return { spot: isBlock ? { file: this.file, line: spot.line + 1 } : spot, isBlock };
  }

  private at(offset: number): { line: number; column: number } {
    const { line, col } = this.lines.linePos(offset);
    return { line: Math.max(1, line), column: Math.max(1, col) };
  }

  private find(path: YamlPath): { node: Node | null; start: number } {
    let node = this.root;
    let start = node?.range?.[0] ?? 0;
    for (const key of path) {
      let inner: unknown;
      if (isMap(node)) {
        // A list may be written as a mapping by name, so a numeric key selects the nth entry.
        const pair =
          typeof key === 'number'
            ? node.items[key]
            : node.items.find((item) => isScalar(item.key) && String(item.key.value) === String(key));
        const at = isScalar(pair?.key) ? pair.key.range?.[0] : undefined;
        if (at !== undefined) start = at;
        inner = pair?.value;
      } else if (isSeq(node)) inner = node.items[Number(key)];
      if (!isMap(inner) && !isSeq(inner) && !isScalar(inner)) break;
      node = inner;
      // Use the source position of a scalar or list item itself; for a YAML mapping or list under a key, use the key's
      // position.
      if (isScalar(inner)) start = inner.range?.[0] ?? start;
      else if (typeof key === 'number') start = inner.range?.[0] ?? start;
    }
    return { node, start };
  }
}

function checkDepth(node: unknown, depth: number): void {
  if (depth > DEPTH_MAX) throw new RangeError('the YAML is nested too deeply');
  if (isMap(node)) for (const { value } of node.items) checkDepth(value, depth + 1);
  else if (isSeq(node)) for (const item of node.items) checkDepth(item, depth + 1);
}

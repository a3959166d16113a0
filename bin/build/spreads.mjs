// Works around slow object spreads in Node.js 20, which gives every `{ ...source, more }` object its own hidden class.
// That takes ten times as long as the copy, fills the old generation and causes inline cache misses. Only a leading
// spread is affected, so a no-op `...null` is inserted before it. See
// docs/design/decisions/055-garbage-of-a-request.md.
import { parseAst } from 'rolldown/parseAst';

/** Inserts `...null` before each leading object spread in JavaScript source. Line numbers are preserved. */
export function withoutLeadingSpreads(code) {
  const starts = [];
  const open = [parseAst(code)];
  while (open.length > 0) {
    const node = open.pop();
    const { type, properties } = node;
    if (type === 'ObjectExpression' && properties.length > 1 && properties[0].type === 'SpreadElement')
      starts.push(properties[0].start);
    for (const inner of Object.values(node)) if (typeof inner === 'object' && inner !== null) open.push(inner);
  }
  starts.sort((a, b) => a - b);
  return [0, ...starts].map((from, index) => code.slice(from, starts[index])).join('...null, ');
}

// Node 20 gives each object that is made by `{ ...given, more }` a hidden class of its own. That takes ten times as long as the
// copy, fills the old generation, and misses every inline cache that meets the object later. A spread that is not the first
// property does none of that, and `...null` adds nothing. See docs/decisions/055-garbage-of-a-request.md.
import { parseAst } from 'rolldown/parseAst';

/** `code` is JavaScript. Its lines keep their numbers. */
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

/** Compiles assignment targets: names, items, attributes and unpacking. */

import type { CompiledPythonAssignment, PythonExpressionCompiler } from './compile-expression.js';
import { createUnsupportedCheetahError, valueError } from './errors.js';
import { collectIterable } from './iterate.js';
import { setPyItem } from './subscript.js';
import type { PythonAssignmentTarget } from './syntax.js';
import { getPythonTypeName, TemplateHostObject } from './values.js';

export function compileTarget(
  target: PythonAssignmentTarget,
  compiler: PythonExpressionCompiler,
): CompiledPythonAssignment {
  const { at } = target;
  switch (target.kind) {
    case 'name': {
      const { name } = target;
      return (frame, value) => {
        frame.locals.set(name, value);
      };
    }
    case 'item': {
      const [object, index] = [compiler.compile(target.object), compiler.compile(target.index)];
      return (frame, value) => {
        const container = object(frame);
        const key = index(frame);
        frame.machine.at = at;
        setPyItem(container, key, value, frame.machine);
      };
    }
    case 'attribute': {
      const object = compiler.compile(target.object);
      return (frame, value) => {
        const container = object(frame);
        frame.machine.at = at;
        if (container instanceof TemplateHostObject && container.assign(target.name, value)) return;
        throw createUnsupportedCheetahError(
          `setting the attribute '${target.name}' of a ${getPythonTypeName(container)}`,
        );
      };
    }
    case 'star':
      return compileTarget(target.target, compiler);
    case 'unpack':
      return unpack(target, compiler);
  }
}

function unpack(
  { targets, at }: Extract<PythonAssignmentTarget, { kind: 'unpack' }>,
  compiler: PythonExpressionCompiler,
): CompiledPythonAssignment {
  const stores = targets.map((target) => compileTarget(target, compiler));
  const star = targets.findIndex(({ kind }) => kind === 'star');
  const count = targets.length;
  return (frame, value) => {
    const { machine } = frame;
    machine.step(count);
    machine.at = at;
    const items = collectIterable(value, machine);
    if (items.length < (star < 0 ? count : count - 1)) {
      const least = star < 0 ? `expected ${count}` : `expected at least ${count - 1}`;
      throw valueError(`not enough values to unpack (${least}, got ${items.length})`);
    }
    if (star < 0 && items.length > count) throw valueError(`too many values to unpack (expected ${count})`);
    const after = count - star - 1;
    for (const [index, store] of stores.entries()) {
      if (star < 0 || index < star) store(frame, items[index] ?? null);
      else if (index === star) store(frame, items.slice(star, items.length - after));
      else store(frame, items[items.length - count + index] ?? null);
    }
  };
}

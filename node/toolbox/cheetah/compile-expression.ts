/** Compiles expressions to reusable closures, without code generation or `eval`. */

import { applyFormatConversion, applyPyFormatSpec } from './brace-format.js';
import { evaluateComparison } from './compare.js';
import { compileComprehension } from './compile-comprehension.js';
import { compileTarget } from './compile-target.js';
import { createUnsupportedCheetahError, templateSyntaxError, typeError } from './errors.js';
import { bindArguments } from './functions.js';
import { collectIterable } from './iterate.js';
import type { CheetahVariableFrame } from './machine.js';
import { PyModule } from './modules.js';
import { autocall, getKeyOrAttribute, getPythonAttribute, resolvePlaceholderName, resolvePythonName } from './names.js';
import { applyBinaryOperator, applyUnaryOperator } from './operators.js';
import { getPySlice, getSubscript } from './subscript.js';
import type {
  FStringFieldNode,
  PythonAssignmentTarget,
  PythonCallArgumentNode,
  PythonExpressionNode,
  PythonFunctionParameterNode,
} from './syntax.js';
import {
  type CallArguments,
  getPythonTypeName,
  isTruthy,
  PyCallable,
  PyDict,
  PySet,
  PyTuple,
  type PyValue,
} from './values.js';

export type CompiledPythonExpression = (frame: CheetahVariableFrame) => PyValue;
export type CompiledPythonAssignment = (frame: CheetahVariableFrame, value: PyValue) => void;

const NO_NAMES: ReadonlyMap<string, PyValue> = new Map();

export class PythonExpressionCompiler {
  /** The number of `:=` compiled so far. */
  private assignments = 0;

  constructor(
    private readonly python: 2 | 3,
    /** Modules by the names under which the template imports them. */
    private readonly modules: ReadonlyMap<string, PyValue>,
  ) {}

  compile(e: PythonExpressionNode): CompiledPythonExpression {
    const { at } = e;
    switch (e.kind) {
      case 'literal': {
        const { value } = e;
        return () => value;
      }
      case 'name':
        return name(e.name, e.search, e.auto, at);
      case 'attribute':
        return this.attribute(e);
      case 'call':
        return this.call(e);
      case 'index': {
        const [object, index] = [this.compile(e.object), this.compile(e.index)];
        return (frame) => {
          const operand = object(frame);
          const key = index(frame);
          frame.machine.step();
          frame.machine.at = at;
          return getSubscript(operand, key, frame.machine);
        };
      }
      case 'slice': {
        const object = this.compile(e.object);
        const bounds = e.bounds.map((bound) => (bound ? this.compile(bound) : () => null));
        return (frame) => {
          const operand = object(frame);
          const values = bounds.map((bound) => bound(frame));
          frame.machine.at = at;
          return getPySlice(operand, values, frame.machine);
        };
      }
      case 'list':
        return this.items(e.items, (items) => items);
      case 'tuple':
        return this.items(e.items, (items) => new PyTuple(items));
      case 'set':
        return this.items(e.items, (items) => new PySet(items));
      case 'star':
        throw templateSyntaxError("can't use a starred expression here", at);
      case 'dict':
        return this.dict(e.entries, at);
      case 'comprehension': {
        const before = this.assignments;
        const comprehension = compileComprehension(e, this, this.python);
        // Python would assign the variable of the enclosing function.
        if (this.assignments > before) throw createUnsupportedCheetahError("the operator ':=' in a comprehension", at);
        return comprehension;
      }
      case 'assignment': {
        this.assignments += 1;
        const [store, compute] = [this.store(e.target), this.compile(e.value)];
        return (frame) => {
          const value = compute(frame);
          store(frame, value);
          return value;
        };
      }
      case 'lambda':
        return this.lambda(e.parameters, this.compile(e.body));
      case 'sign': {
        const operand = this.compile(e.operand);
        const { operator } = e;
        return (frame) => {
          const value = operand(frame);
          frame.machine.at = at;
          return applyUnaryOperator(operator, value);
        };
      }
      case 'not': {
        const operand = this.compile(e.operand);
        return (frame) => !isTruthy(operand(frame));
      }
      case 'and':
      case 'or':
        return this.logical(e.items, e.kind === 'or');
      case 'if': {
        const [test, then, otherwise] = [this.compile(e.test), this.compile(e.then), this.compile(e.otherwise)];
        return (frame) => (isTruthy(test(frame)) ? then(frame) : otherwise(frame));
      }
      case 'compare':
        return this.comparison(e);
      case 'binary':
        return this.binary(e);
      case 'format':
        return this.format(e.parts, at);
    }
  }

  private attribute(e: Extract<PythonExpressionNode, { kind: 'attribute' }>): CompiledPythonExpression {
    const { name: attribute, mapped, auto, at } = e;
    const module = e.object.kind === 'name' ? this.modules.get(e.object.name) : undefined;
    if (module instanceof PyModule && module.attribute(attribute) === undefined) {
      throw createUnsupportedCheetahError(`${module.name}.${attribute}`, at);
    }
    const object = this.compile(e.object);
    return (frame) => {
      const operand = object(frame);
      const { machine } = frame;
      machine.step();
      machine.at = at;
      if (!mapped) return getPythonAttribute(operand, attribute, machine);
      const found = getKeyOrAttribute(operand, attribute, machine);
      return auto ? autocall(found, machine) : found;
    };
  }

  private call(e: Extract<PythonExpressionNode, { kind: 'call' }>): CompiledPythonExpression {
    const { at } = e;
    const callee = this.compile(e.callee);
    const args = this.args(e.args);
    return (frame) => {
      const { machine } = frame;
      const called = callee(frame);
      const given = args(frame);
      machine.step();
      machine.at = at;
      if (!(called instanceof PyCallable)) throw typeError(`'${getPythonTypeName(called)}' object is not callable`);
      return called.call(given, machine);
    };
  }

  args(args: readonly PythonCallArgumentNode[]): (frame: CheetahVariableFrame) => CallArguments {
    if (args.every(({ name: key, spread }) => key === undefined && spread === undefined)) {
      const values = args.map(({ value }) => this.compile(value));
      return (frame) => ({ positional: values.map((value) => value(frame)), named: NO_NAMES as Map<string, PyValue> });
    }
    const parts = args.map((arg) => ({ ...arg, run: this.compile(arg.value) }));
    return (frame) => {
      const given: CallArguments = { positional: [], named: new Map() };
      for (const { name: key, spread, run } of parts) {
        const value = run(frame);
        if (spread === 1) given.positional.push(...collectIterable(value, frame.machine));
        else if (spread === 2) spreadNames(value, given.named);
        else if (key === undefined) given.positional.push(value);
        else given.named.set(key, value);
      }
      return given;
    };
  }

  private items(
    expressions: readonly PythonExpressionNode[],
    make: (items: PyValue[]) => PyValue,
  ): CompiledPythonExpression {
    if (!expressions.some(({ kind }) => kind === 'star')) {
      const runs = expressions.map((one) => this.compile(one));
      return (frame) => {
        frame.machine.step(1 + runs.length);
        return make(runs.map((run) => run(frame)));
      };
    }
    const runs = expressions.map((one) => {
      const star = one.kind === 'star';
      return { star, run: this.compile(star ? one.value : one) };
    });
    return (frame) => {
      const items: PyValue[] = [];
      for (const { star, run } of runs) {
        const value = run(frame);
        if (star) items.push(...collectIterable(value, frame.machine));
        else items.push(value);
        frame.machine.fits(items.length);
      }
      return make(items);
    };
  }

  private dict(
    entries: readonly { key: PythonExpressionNode | undefined; value: PythonExpressionNode }[],
    at: number,
  ): CompiledPythonExpression {
    const runs = entries.map(({ key, value }) => ({ key: key && this.compile(key), value: this.compile(value) }));
    return (frame) => {
      const dict = new PyDict();
      for (const { key, value } of runs) {
        frame.machine.step();
        if (key) {
          const operand = key(frame);
          const item = value(frame);
          frame.machine.at = at;
          dict.set(operand, item);
        } else {
          const more = value(frame);
          if (!(more instanceof PyDict)) throw typeError(`'${getPythonTypeName(more)}' object is not a mapping`);
          for (const [operand, item] of more.entries.values()) dict.set(operand, item);
        }
      }
      return dict;
    };
  }

  private lambda(
    parameters: readonly PythonFunctionParameterNode[],
    body: CompiledPythonExpression,
  ): CompiledPythonExpression {
    const bound = this.parameters(parameters);
    return (frame) => {
      const given = bound(frame);
      return new PyCallable('<lambda>', (args, meter) => {
        const { machine } = frame;
        machine.enter();
        meter.step();
        const inner: CheetahVariableFrame = {
          machine,
          locals: bindArguments('<lambda>', given, args, false),
          parent: frame,
          out: frame.out,
          returned: null,
        };
        try {
          return body(inner);
        } finally {
          machine.leave();
        }
      });
    };
  }

  /** Compiles function parameters. Their defaults are evaluated when the function is defined. */
  parameters(parameters: readonly PythonFunctionParameterNode[]) {
    const runs = parameters.map(({ initial, ...rest }) => ({ ...rest, run: initial && this.compile(initial) }));
    return (frame: CheetahVariableFrame) => runs.map(({ run, ...rest }) => ({ ...rest, initial: run?.(frame) }));
  }

  private logical(items: readonly PythonExpressionNode[], stopAt: boolean): CompiledPythonExpression {
    const runs = items.map((item) => this.compile(item));
    const last = runs.pop() as CompiledPythonExpression;
    return (frame) => {
      for (const run of runs) {
        const value = run(frame);
        if (isTruthy(value) === stopAt) return value;
      }
      return last(frame);
    };
  }

  private comparison(e: Extract<PythonExpressionNode, { kind: 'compare' }>): CompiledPythonExpression {
    const first = this.compile(e.first);
    const rest = e.rest.map(({ operator, right }) => ({ operator, right: this.compile(right) }));
    const { at } = e;
    return (frame) => {
      const { machine } = frame;
      let left = first(frame);
      for (const { operator, right } of rest) {
        const value = right(frame);
        machine.step();
        machine.at = at;
        if (!evaluateComparison(operator, left, value, machine)) return false;
        left = value;
      }
      return true;
    };
  }

  private binary(e: Extract<PythonExpressionNode, { kind: 'binary' }>): CompiledPythonExpression {
    const first = this.compile(e.first);
    const rest = e.rest.map(({ operator, right, at }) => ({ operator, right: this.compile(right), at }));
    return (frame) => {
      const { machine } = frame;
      let left = first(frame);
      for (const { operator, right, at } of rest) {
        const value = right(frame);
        machine.step();
        machine.at = at;
        left = applyBinaryOperator(operator, left, value, machine);
      }
      return left;
    };
  }

  private format(parts: readonly (string | FStringFieldNode)[], at: number): (frame: CheetahVariableFrame) => string {
    const runs = parts.map((part) => {
      if (typeof part === 'string') return () => part;
      const [value, spec] = [this.compile(part.value), this.format(part.spec, at)];
      return (frame: CheetahVariableFrame) => {
        const { machine } = frame;
        const operand = applyFormatConversion(value(frame), part.conversion, machine);
        const how = spec(frame);
        machine.at = at;
        return applyPyFormatSpec(operand, how, machine);
      };
    });
    return (frame) => {
      const text = runs.map((run) => run(frame)).join('');
      frame.machine.size(text.length);
      return text;
    };
  }

  store(target: PythonAssignmentTarget): CompiledPythonAssignment {
    return compileTarget(target, this);
  }
}

function name(key: string, search: boolean, auto: boolean, at: number): CompiledPythonExpression {
  if (!search) {
    return (frame) => {
      const local = frame.locals.get(key);
      if (local !== undefined) return local;
      frame.machine.at = at;
      return resolvePythonName(frame, key);
    };
  }
  if (!auto) {
    return (frame) => {
      frame.machine.at = at;
      return resolvePlaceholderName(frame, key);
    };
  }
  return (frame) => {
    const { machine } = frame;
    machine.step();
    machine.at = at;
    return autocall(resolvePlaceholderName(frame, key), machine);
  };
}

function spreadNames(value: PyValue, named: Map<string, PyValue>): void {
  if (!(value instanceof PyDict))
    throw typeError(`argument after ** must be a mapping, not ${getPythonTypeName(value)}`);
  for (const [key, operand] of value.entries.values()) {
    if (typeof key !== 'string') throw typeError('keywords must be strings');
    named.set(key, operand);
  }
}

/** Compiles statements to closures that return their control flow outcome. */
import type {
  CompiledPythonAssignment,
  CompiledPythonExpression,
  PythonExpressionCompiler,
} from './compile-expression.js';
import { createUnsupportedCheetahError, PythonError, templateSyntaxError, UnlocatedTemplateError } from './errors.js';
import { getExceptionValue, keyError, matchesExceptClause, toRaisedError } from './exceptions.js';
import { bindArguments, expectPyInt } from './functions.js';
import { collectIterable, createPythonIterator } from './iterate.js';
import type { CheetahInterpreterState, CheetahVariableFrame } from './machine.js';
import { resolvePythonName } from './names.js';
import { applyAugmentedAssignment } from './operators.js';
import { deletePyItem, getSubscript } from './subscript.js';
import type { CheetahSyntaxNode, PythonAssignmentTarget, TemplateFunctionDefinitionNode } from './syntax.js';
import { str, toCheetahPlaceholderText } from './text.js';
import { isTruthy, PyCallable, type PyValue } from './values.js';

/**
 * How a statement finished. For `return`, the value is in the frame; `stop` exits the function with its output so far.
 */
export type TemplateControlFlow = 'next' | 'break' | 'continue' | 'return' | 'stop';
export type StatementClosure = (frame: CheetahVariableFrame) => TemplateControlFlow;

export class TemplateStatementCompiler {
  constructor(
    private readonly expressions: PythonExpressionCompiler,
    private readonly include?: (source: string, machine: CheetahInterpreterState) => string,
  ) {}

  body(nodes: readonly CheetahSyntaxNode[], inLoop = false): StatementClosure {
    const steps = nodes.filter(({ kind }) => kind !== 'pass').map((node) => this.one(node, inLoop));
    const [only] = steps;
    if (!only) return () => 'next';
    if (steps.length === 1) return only;
    return (frame) => {
      for (const step of steps) {
        const flow = step(frame);
        if (flow !== 'next') return flow;
      }
      return 'next';
    };
  }

  private one(node: CheetahSyntaxNode, inLoop: boolean): StatementClosure {
    const { at } = node;
    const { expressions } = this;
    switch (node.kind) {
      case 'text': {
        const { text } = node;
        return (frame) => {
          frame.out.write(text);
          return 'next';
        };
      }
      case 'print': {
        const value = expressions.compile(node.value);
        const extra = node.extra && expressions.args(node.extra);
        return (frame) => {
          const { machine } = frame;
          machine.step();
          const evaluated = value(frame);
          extra?.(frame);
          machine.at = at;
          if (evaluated !== null) frame.out.write(toCheetahPlaceholderText(evaluated, machine.python));
          return 'next';
        };
      }
      case 'include': {
        const { include } = this;
        if (!include) throw createUnsupportedCheetahError('the directive #include', at);
        const value = expressions.compile(node.value);
        return (frame) => {
          const source = str(value(frame));
          frame.machine.at = at;
          frame.out.write(include(source, frame.machine));
          return 'next';
        };
      }
      case 'silent': {
        const value = expressions.compile(node.value);
        return (frame) => {
          frame.machine.step();
          value(frame);
          return 'next';
        };
      }
      case 'if': {
        const branches = node.branches.map(({ test, body }) => ({
          test: expressions.compile(test),
          body: this.body(body, inLoop),
        }));
        const otherwise = this.body(node.otherwise, inLoop);
        return (frame) => {
          frame.machine.step();
          for (const { test, body } of branches) if (isTruthy(test(frame))) return body(frame);
          return otherwise(frame);
        };
      }
      case 'for':
      case 'repeat':
        return this.loop(node, inLoop);
      case 'while': {
        const test = expressions.compile(node.test);
        const [body, otherwise] = [this.body(node.body, true), this.body(node.otherwise, inLoop)];
        return (frame) => {
          while (isTruthy(test(frame))) {
            frame.machine.step();
            frame.machine.at = at;
            const flow = body(frame);
            if (flow === 'break') return 'next';
            if (flow === 'return' || flow === 'stop') return flow;
          }
          return otherwise(frame);
        };
      }
      case 'set':
        return this.set(node);
      case 'delete':
        return this.delete(node.targets);
      case 'try':
        return this.tryStatement(node, inLoop);
      case 'raise':
        return this.raise(node);
      case 'assert': {
        const test = expressions.compile(node.test);
        const message = node.message && expressions.compile(node.message);
        return (frame) => {
          if (isTruthy(test(frame))) return 'next';
          const text = message ? str(message(frame)) : '';
          frame.machine.at = at;
          throw new PythonError('AssertionError', text, undefined, 'raised');
        };
      }
      case 'return': {
        const value = node.value && expressions.compile(node.value);
        return (frame) => {
          frame.returned = value ? value(frame) : null;
          return 'return';
        };
      }
      case 'def':
        return this.closure(node.definition);
      case 'break':
      case 'continue': {
        if (!inLoop) throw templateSyntaxError(`'#${node.kind}' outside a loop`, at);
        const flow = node.kind;
        return () => flow;
      }
      case 'stop':
        return () => 'stop';
      case 'pass':
        return () => 'next';
    }
  }

  private loop(node: Extract<CheetahSyntaxNode, { kind: 'for' | 'repeat' }>, inLoop: boolean): StatementClosure {
    const { at } = node;
    const [body, otherwise] = [this.body(node.body, true), this.body(node.otherwise, inLoop)];
    const source = this.expressions.compile(node.kind === 'for' ? node.source : node.times);
    const store: CompiledPythonAssignment = node.kind === 'for' ? this.expressions.store(node.target) : () => {};
    return (frame) => {
      const { machine } = frame;
      const evaluated = source(frame);
      machine.at = at;
      const next = node.kind === 'for' ? createPythonIterator(evaluated) : counter(expectPyInt(evaluated, '#repeat'));
      for (let item = next(); item !== undefined; item = next()) {
        machine.step();
        machine.at = at;
        store(frame, item);
        const flow = body(frame);
        if (flow === 'break') return 'next';
        if (flow === 'return' || flow === 'stop') return flow;
      }
      return otherwise(frame);
    };
  }

  private set(node: Extract<CheetahSyntaxNode, { kind: 'set' }>): StatementClosure {
    const value = this.expressions.compile(node.value);
    const { operator, at, global } = node;
    const target = global ? globalTarget(node.target) : node.target;
    const globally = global && target.kind === 'name';
    const store: CompiledPythonAssignment = globally
      ? (frame, evaluated) => void frame.machine.globals.set(target.name, evaluated)
      : this.expressions.store(target);
    const before: CompiledPythonExpression | undefined = operator && this.current(target, global);
    return (frame) => {
      const { machine } = frame;
      machine.step();
      if (!operator || !before) {
        store(frame, value(frame));
        return 'next';
      }
      const old = before(frame);
      const evaluated = value(frame);
      machine.at = at;
      store(
        frame,
        applyAugmentedAssignment(operator, old, evaluated, machine, () => collectIterable(evaluated, machine)),
      );
      return 'next';
    };
  }

  private current(target: PythonAssignmentTarget, global: boolean): CompiledPythonExpression {
    if (target.kind === 'name') {
      const { name, at } = target;
      if (!global) return (frame) => localName(frame, name, at);
      return (frame) => {
        const evaluated = frame.machine.globals.get(name);
        frame.machine.at = at;
        if (evaluated === undefined) throw keyError(name);
        return evaluated;
      };
    }
    if (target.kind !== 'item')
      throw templateSyntaxError('an augmented assignment needs a name or an item as its target', target.at);
    const [object, index] = [this.expressions.compile(target.object), this.expressions.compile(target.index)];
    return (frame) => {
      const evaluated = object(frame);
      const key = index(frame);
      frame.machine.at = target.at;
      return getSubscript(evaluated, key, frame.machine);
    };
  }

  private delete(targets: readonly PythonAssignmentTarget[]): StatementClosure {
    const runs = targets.map((target): StatementClosure => {
      const { at } = target;
      if (target.kind === 'name') {
        return (frame) => {
          frame.machine.at = at;
          if (!frame.locals.delete(target.name)) {
            throw new PythonError('NameError', `name '${target.name}' is not defined`);
          }
          return 'next';
        };
      }
      if (target.kind !== 'item') throw templateSyntaxError('#del needs a name or an item as its target', at);
      const [object, index] = [this.expressions.compile(target.object), this.expressions.compile(target.index)];
      return (frame) => {
        const evaluated = object(frame);
        const key = index(frame);
        frame.machine.at = at;
        deletePyItem(evaluated, key, frame.machine);
        return 'next';
      };
    });
    return (frame) => {
      for (const run of runs) run(frame);
      return 'next';
    };
  }

  private tryStatement(node: Extract<CheetahSyntaxNode, { kind: 'try' }>, inLoop: boolean): StatementClosure {
    if (node.handlers.length === 0 && node.last.length === 0) {
      throw templateSyntaxError("'#try' without '#except' or '#finally'", node.at);
    }
    const body = this.body(node.body, inLoop);
    const otherwise = this.body(node.otherwise, inLoop);
    const last = this.body(node.last, inLoop);
    const handlers = node.handlers.map(({ type, name, body: inner }) => ({
      type: type && this.expressions.compile(type),
      name,
      body: this.body(inner, inLoop),
    }));
    const guarded = (frame: CheetahVariableFrame): TemplateControlFlow => {
      const { machine } = frame;
      try {
        const flow = body(frame);
        if (flow !== 'next') return flow;
      } catch (error) {
        if (!(error instanceof PythonError)) throw error;
        error.offset ??= machine.at;
        const handler = handlers.find(({ type }) => !type || matchesExceptClause(type(frame), error));
        if (!handler) throw error;
        if (handler.name !== undefined) frame.locals.set(handler.name, getExceptionValue(error));
        machine.handling.push(error);
        try {
          return handler.body(frame);
        } finally {
          machine.handling.pop();
          if (handler.name !== undefined && machine.python === 3) frame.locals.delete(handler.name);
        }
      }
      return otherwise(frame);
    };
    if (node.last.length === 0) return guarded;
    return (frame) => {
      let flow: TemplateControlFlow;
      try {
        flow = guarded(frame);
      } catch (error) {
        // Skip `#finally` for fatal errors such as exceeded limits, which a template must not intercept.
        if (!(error instanceof PythonError)) throw error;
        error.offset ??= frame.machine.at;
        const ended = last(frame);
        if (ended !== 'next') return ended;
        throw error;
      }
      const { returned } = frame;
      const ended = last(frame);
      if (ended !== 'next') return ended;
      frame.returned = returned;
      return flow;
    };
  }

  private raise(node: Extract<CheetahSyntaxNode, { kind: 'raise' }>): StatementClosure {
    const value = node.value && this.expressions.compile(node.value);
    const message = node.message && this.expressions.compile(node.message);
    const { at } = node;
    return (frame) => {
      const { machine } = frame;
      let evaluated = value?.(frame);
      if (message && evaluated instanceof PyCallable)
        evaluated = evaluated.call({ positional: [message(frame)], named: new Map() }, machine);
      machine.at = at;
      if (evaluated !== undefined) throw toRaisedError(evaluated);
      const handled = machine.handling.at(-1);
      throw handled instanceof UnlocatedTemplateError
        ? handled
        : new PythonError('RuntimeError', 'No active exception to reraise');
    };
  }

  /** Compiles a top-level `#def`, which has its own variables and by default returns the text that it writes. */
  method(definition: TemplateFunctionDefinitionNode): (frame: CheetahVariableFrame) => PyCallable {
    const { name } = definition;
    const body = this.body(definition.body);
    const parameters = this.expressions.parameters(definition.parameters);
    return (outer) => {
      const bound = parameters(outer);
      const { machine } = outer;
      return new PyCallable(name, (args) => {
        machine.enter();
        const frame: CheetahVariableFrame = {
          machine,
          locals: bindArguments(name, bound, args, true),
          parent: undefined,
          out: machine.output(),
          returned: null,
        };
        try {
          return body(frame) === 'return' ? frame.returned : frame.out.text();
        } finally {
          machine.leave();
        }
      });
    };
  }

  /** Compiles a nested `#def`, which shares the variables and output of the enclosing function. */
  private closure(definition: TemplateFunctionDefinitionNode): StatementClosure {
    const { name } = definition;
    const body = this.body(definition.body);
    const parameters = this.expressions.parameters(definition.parameters);
    return (outer) => {
      const bound = parameters(outer);
      const { machine, out } = outer;
      const callable = new PyCallable(name, (args) => {
        machine.enter();
        const frame: CheetahVariableFrame = {
          machine,
          locals: bindArguments(name, bound, args, false),
          parent: outer,
          out,
          returned: null,
        };
        try {
          if (body(frame) === 'stop') throw createUnsupportedCheetahError('#stop in a nested function');
          return frame.returned;
        } finally {
          machine.leave();
        }
      });
      outer.locals.set(name, callable);
      return 'next';
    };
  }
}

/** Rewrites the target of `#set global $d['k']`, so that `d` is also looked up among the globals. */
function globalTarget(target: PythonAssignmentTarget): PythonAssignmentTarget {
  if (target.kind !== 'item' || target.object.kind !== 'name') return target;
  return { ...target, object: { ...target.object, search: true } };
}

/** Reads the target of an augmented assignment, which must be a local variable, as in Python. */
function localName(frame: CheetahVariableFrame, name: string, at: number): PyValue {
  const evaluated = frame.locals.get(name);
  if (evaluated !== undefined) return evaluated;
  frame.machine.at = at;
  if (frame.machine.bareNames) return resolvePythonName(frame, name);
  throw new PythonError(
    'UnboundLocalError',
    `cannot access local variable '${name}' where it is not associated with a value`,
  );
}

function counter(times: number): () => PyValue | undefined {
  let i = 0;
  return () => (i < times ? i++ : undefined);
}

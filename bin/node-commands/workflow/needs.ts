/** Summarises a workflow's inputs, outputs and tools for `galaxy-node workflow check`. No I/O. */

import type { ToolsFound } from '../../../node/commands/workflows.js';
import { installCommands } from '../../../node/toolbox/shed/names.js';
import type { WorkflowDefinition, WorkflowStep } from '../../../node/workflows/definition.js';
import { inputRules } from '../../../node/workflows/invocations/input-rules.js';
import { counted } from '../../../protocol/runtime/text/amounts.js';
import { collectionTypeOf, inputsOf, isNeeded } from './inputs.js';

export interface Needs {
  name: string;
  steps: number;
  /** The workflow's inputs. `number` is the 1-based step number, and `takes` describes the expected value. */
  inputs: { name: string; number: number; takes: string; needed: boolean }[];
  outputs: string[];
}

export function needsOf(definition: WorkflowDefinition): Needs {
  const { name, steps } = definition;
  return {
    ...{ name, steps: steps.length },
    inputs: inputsOf(definition).map(({ name: input, index, step }) => {
      return { name: input, number: index + 1, takes: describeExpectedValue(step), needed: isNeeded(step) };
    }),
    outputs: steps.flatMap(({ outputs }) => outputs.map(({ label, output }) => label ?? output)),
  };
}

export function needsText({ name, steps, inputs, outputs, missing, changes }: Needs & ToolsFound): string[] {
  return [
    `${name}: ${counted(steps, 'step')}`,
    ...inputs.map(({ name: input, takes, needed }) => `  --input "${input}=…"  ${takes}${needed ? '' : ', optional'}`),
    ...(outputs.length > 0 ? [`Outputs: ${outputs.join(', ')}.`] : []),
    ...changes,
    missing.length > 0
      ? `Not installed on this node: ${missing.join(', ')}.`
      : "All of the workflow's tools are installed on this node.",
    ...installCommands(missing).map((command) => `  ${command}`),
    ...(missing.length + changes.length > 0
      ? ['`galaxy-node workflow install FILE` installs the exact versions of all tools, with their programs.']
      : []),
  ];
}

/** Lists the distinct tool versions of a workflow and its subworkflows, except user-defined tools. */
export function toolsIn(definition: WorkflowDefinition): { id: string; version: string }[] {
  const found = new Map<string, { id: string; version: string }>();
  const collect = ({ steps }: WorkflowDefinition) => {
    for (const { tool, subworkflow } of steps) {
      if (subworkflow) collect(subworkflow);
      if (tool && !tool.uuid) found.set(`${tool.id} ${tool.version}`, { id: tool.id, version: tool.version });
    }
  };
  collect(definition);
  return [...found.values()];
}

function describeExpectedValue(step: WorkflowStep): string {
  const formats = Array.isArray(step.state.format) ? ` (${step.state.format.join(', ')})` : '';
  if (step.type === 'data_input') return `a file${formats}`;
  if (step.type === 'data_collection_input') {
    const type = collectionTypeOf(step);
    const plain = { list: 'files', paired: 'two files: forward, reverse', 'list:paired': 'files, in pairs' }[type];
    return `${plain ?? `a collection of the type ${type}`}${formats}`;
  }
  const { type, restrictions, default: value } = inputRules(step);
  const choices = restrictions ? `: ${restrictions.join(', ')}` : '';
  return `${type}${choices}${value === undefined ? '' : `; by default ${JSON.stringify(value)}`}`;
}

/** What a workflow asks for and gives, for whoever is about to run it. Pure. */

import type { ToolsFound } from '../../../node/commands/workflows.js';
import { installCommands } from '../../../node/toolbox/shed/names.js';
import type { WorkflowDefinition, WorkflowStep } from '../../../node/workflows/definition.js';
import { inputRules } from '../../../node/workflows/invocations/input-rules.js';
import { counted } from '../../../protocol/runtime/text/amounts.js';
import { collectionTypeOf, inputsOf, isNeeded } from './inputs.js';

export interface Needs {
  name: string;
  steps: number;
  /** `number` is that of its step, as people count. */
  inputs: { name: string; number: number; takes: string; needed: boolean }[];
  outputs: string[];
}

export function needsOf(definition: WorkflowDefinition): Needs {
  const { name, steps } = definition;
  return {
    ...{ name, steps: steps.length },
    inputs: inputsOf(definition).map(({ name: input, index, step }) => {
      return { name: input, number: index + 1, takes: takenBy(step), needed: isNeeded(step) };
    }),
    outputs: steps.flatMap(({ outputs }) => outputs.map(({ label, output }) => label ?? output)),
  };
}

export function needsText({ name, steps, inputs, outputs, missing, changes }: Needs & ToolsFound): string[] {
  return [
    `${name}: ${counted(steps, 'step')}`,
    ...inputs.map(
      ({ name: input, takes, needed }) => `  --input "${input}=…"  ${takes}${needed ? '' : ', may be left out'}`,
    ),
    ...(outputs.length > 0 ? [`It gives: ${outputs.join(', ')}.`] : []),
    ...changes,
    missing.length > 0 ? `Not installed on this node: ${missing.join(', ')}.` : 'The node has all of its tools.',
    ...installCommands(missing).map((command) => `  ${command}`),
    ...(missing.length + changes.length > 0
      ? ['`galaxy-node workflow install FILE` installs the exact versions of all tools, with their programs.']
      : []),
  ];
}

/** Each tool and version once, nested workflows included. */
export function toolsIn(definition: WorkflowDefinition): { id: string; version: string }[] {
  const found = new Map<string, { id: string; version: string }>();
  const look = ({ steps }: WorkflowDefinition) => {
    for (const { tool, subworkflow } of steps) {
      if (subworkflow) look(subworkflow);
      if (tool && !tool.uuid) found.set(`${tool.id} ${tool.version}`, { id: tool.id, version: tool.version });
    }
  };
  look(definition);
  return [...found.values()];
}

function takenBy(step: WorkflowStep): string {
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

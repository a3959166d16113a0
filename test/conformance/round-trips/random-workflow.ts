/** Draws a workflow in .ga format, with the inputs to run it on. Has no side effects but its draws. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { SimRandom } from '../../sim/random.js';

export interface RandomWorkflow {
  file: JsonObject;
  /** By label: a target of the fetch API, or a parameter's value. */
  inputs: Record<string, { upload: object } | { value: JsonValue }>;
}

type Kind = 'dataset' | 'list' | 'text' | 'integer' | 'boolean';
interface Source {
  id: number;
  output_name: string;
  kind: Kind;
}

/** Texts that a careless writer or reader of YAML or JSON changes. */
const WORDS = ['plain', 'no', 'on', '1_000', '007', '1e3', '12:30', '2024-01-02', 'null', 'a: b', '1.10'];
const LABELS = ['reads', 'Größe', 'two words', 'yes', 'a:b', 'x#y', 'step-1.2'];
const COLOURS = ['none', 'blue', 'lime', 'red'];
const CONNECTED = { __class__: 'ConnectedValue' };
const DEPTH_MAX = 2;

/** Galaxy's Format 2 download can point a workflow's output at the wrong one of a subworkflow's unlabelled outputs. */
const canBeMarked = (output: string) => !/^\d+:/.test(output);

export interface RandomWorkflowOptions {
  getToolId(tool: string): string;
  /** Whether steps may read a subworkflow's unlabelled outputs, whose names Galaxy's import does not keep valid. */
  usesNumberedNames: boolean;
}

export function drawWorkflow(random: SimRandom, options: RandomWorkflowOptions): RandomWorkflow {
  const level = new WorkflowLevel(random, options, 'step', 0, true);
  const inputs: RandomWorkflow['inputs'] = {};
  const file = (name: string) => ({
    name,
    src: 'pasted',
    ext: 'txt',
    paste_content: `${name}\n${random.int(0, 1000)}\n`,
  });
  const optionalKinds = (['list', 'text', 'integer', 'boolean'] as const).filter(() => random.is(0.55));
  for (const kind of ['dataset' as const, ...optionalKinds]) {
    const label = level.addInput(kind, true) as string;
    const list = { collection_type: 'list', name: 'samples', elements: [file('liver'), file('heart 2')] };
    if (kind === 'dataset') inputs[label] = { upload: { destination: { type: 'hdas' }, elements: [file('single')] } };
    else if (kind === 'list') inputs[label] = { upload: { destination: { type: 'hdca' }, ...list } };
    else
      inputs[label] = { value: { text: level.pick(WORDS), integer: random.int(0, 9), boolean: random.is(0.5) }[kind] };
  }
  level.addSteps(random.int(2, 4));
  if (random.is(0.15)) level.addTool('fail', { input: CONNECTED }, { input: level.pickSource('dataset') }, {});
  const extras = {
    tags: ['round', 'name:trip'].filter(() => random.is(0.5)),
    ...(random.is(0.5) && { license: 'MIT' }),
    ...(random.is(0.5) && { creator: [{ class: 'Organization', name: 'Example Institute' }] }),
    ...(random.is(0.3) && { report: { markdown: '# Report\n\nSome *words*.\n' } }),
  };
  return { file: { ...level.toFile(), annotation: `About ${level.pick(WORDS)}`, ...extras }, inputs };
}

/** A workflow or a subworkflow. Each step has a unique annotation, by which it is found after a server renumbers it. */
class WorkflowLevel {
  readonly marked: (Source & { label: string | null })[] = [];
  private readonly steps: JsonObject[] = [];
  private readonly sources: Source[] = [];
  private labels = 0;

  constructor(
    private readonly random: SimRandom,
    private readonly options: RandomWorkflowOptions,
    private readonly name: string,
    private readonly depth: number,
    /** False if the workflow is mapped over a list, so that no collection gets a second level. */
    private readonly mayHaveLists: boolean,
  ) {}

  pick<T>(from: readonly T[]): T {
    return this.random.pick(from) as T;
  }

  /** Later outputs are likelier, so that chains grow. */
  pickSource(...kinds: Kind[]): Source {
    const fitting = this.sources.filter(({ kind }) => kinds.includes(kind));
    return this.pick([...fitting, ...fitting.slice(-2)]);
  }

  addInput(kind: Kind, isLabelled: boolean): string | null {
    const label = isLabelled ? this.drawLabel() : null;
    const [type, state] =
      kind === 'dataset'
        ? ['data_input', {}]
        : kind === 'list'
          ? ['data_collection_input', { collection_type: 'list' }]
          : ['parameter_input', { parameter_type: kind }];
    this.add(
      { type, label, tool_state: JSON.stringify({ optional: false, ...state }) },
      {},
      { output: kind },
      label ? 0.15 : 0,
    );
    return label;
  }

  addSteps(count: number): void {
    const choices = [
      () => this.addComposition(),
      () => this.addComposition(),
      () => this.addConcatenation(),
      ...(this.mayHaveLists ? [() => this.addList()] : []),
      ...(this.depth < DEPTH_MAX
        ? [() => this.addSubworkflow(), ...(this.depth === 0 ? [() => this.addSubworkflow()] : [])]
        : []),
      ...(this.has('boolean') ? [() => this.addBranch()] : []),
    ];
    for (let added = 0; added < count; added++) this.pick(choices)();
    const last = this.sources.findLast((one) => canBeMarked(one.output_name)) as Source;
    if (!this.marked.some(({ id }) => id === last.id)) this.marked.push({ ...last, label: this.drawLabel() });
  }

  addTool(
    tool: string,
    state: JsonObject,
    links: Record<string, Source | Source[]>,
    outputs: Record<string, Kind>,
    more = {},
  ): number {
    const id = tool.startsWith('__') ? tool : this.options.getToolId(tool);
    const actions = Object.keys(outputs).flatMap((output_name) =>
      [
        { action_type: 'RenameDatasetAction', action_arguments: { newname: `named ${this.pick(WORDS)}` } },
        { action_type: 'TagDatasetAction', action_arguments: { tags: 'name:made,plain' } },
        { action_type: 'HideDatasetAction', action_arguments: {} },
      ].flatMap((one) => (this.random.is(0.15) ? [[one.action_type + output_name, { ...one, output_name }]] : [])),
    );
    const fields = {
      type: 'tool',
      tool_id: id,
      tool_version: id === tool ? '1.2.0' : '1.0',
      tool_state: JSON.stringify(state),
    };
    return this.add({ ...fields, post_job_actions: Object.fromEntries(actions), ...more }, links, outputs);
  }

  toFile(): JsonObject {
    const steps = this.steps.map((step, id) => {
      const outputs = this.marked
        .filter((one) => one.id === id)
        .map(({ output_name, label }) => ({ output_name, label }));
      return [id, { ...step, workflow_outputs: outputs }];
    });
    const header = {
      a_galaxy_workflow: 'true',
      'format-version': '0.1',
      name: `Workflow of ${this.name}`,
      annotation: '',
    };
    return { ...header, steps: Object.fromEntries(steps), comments: this.drawComments() };
  }

  private has(kind: Kind): boolean {
    return this.sources.some((one) => one.kind === kind);
  }

  private drawLabel(): string {
    this.labels += 1;
    return this.random.is(0.1) ? `${100 + this.labels}` : `${this.pick(LABELS)}${this.labels}`;
  }

  private add(
    fields: JsonObject,
    links: Record<string, Source | Source[]>,
    outputs: Record<string, Kind>,
    markedShare = 0.4,
  ): number {
    const id = this.steps.length;
    const connections = Object.entries(links).map(([input, from]) => [
      input,
      [from].flat().map(({ kind: _, ...one }) => one),
    ]);
    // A coarse grid makes some steps equally far from the corner.
    const position = { left: 100 * this.random.int(0, 8), top: 100 * this.random.int(0, 8) };
    const label = this.random.is(0.7) ? this.drawLabel() : null;
    this.steps.push({
      id,
      label,
      annotation: `${this.name}.${id}`,
      position,
      input_connections: Object.fromEntries(connections),
      ...fields,
    });
    for (const [output_name, kind] of Object.entries(outputs)) {
      this.sources.push({ id, output_name, kind });
      // Galaxy's import of a run tells its outputs apart by label, so only one of them can lack it.
      const isLabelled = this.random.is(0.8) || this.marked.some((one) => one.label === null);
      if (this.random.is(markedShare) && canBeMarked(output_name))
        this.marked.push({ id, output_name, kind, label: isLabelled ? this.drawLabel() : null });
    }
    return id;
  }

  private addComposition(input = this.pickSource('dataset', 'list'), more: JsonObject = {}, when?: Source): number {
    const links: Record<string, Source> = { input, ...(when && { when }) };
    const others = Array.from({ length: this.random.int(0, 3) }, (_, index) => {
      links[`more_${index}|other`] = this.pickSource('dataset');
      return { other: CONNECTED };
    });
    const choose = (kind: Kind, path: string, value: JsonValue) => {
      if (!this.has(kind) || this.random.is(0.4)) return value;
      links[path] = this.pickSource(kind);
      return CONNECTED;
    };
    const ending: JsonObject = this.random.is(0.7)
      ? { kind: 'word', word: choose('text', 'ending|word', this.pick(WORDS)) }
      : { kind: 'none' };
    const options = { count: choose('integer', 'options|count', this.random.int(0, 99)) };
    const outputs: Record<string, Kind> = when ? {} : { count: input.kind, out: input.kind };
    return this.addTool('compose', { input: CONNECTED, more: others, ending, options }, links, outputs, more);
  }

  private addConcatenation(): void {
    // A mapped subworkflow would run this tool on the whole list.
    if (!this.mayHaveLists) return void this.addComposition();
    const first = this.pickSource('dataset', 'list');
    const input = first.kind === 'list' ? [first] : [...new Set([first, this.pickSource('dataset')])];
    this.addTool('concatenate', { input: CONNECTED }, { input }, { out: 'dataset' });
  }

  private addList(): void {
    const input = this.pickSource('dataset');
    if (this.random.is(0.6)) return void this.addTool('ends', { input: CONNECTED }, { input }, { out: 'list' });
    const state = { datasets: [{ input: CONNECTED, id_cond: { id_select: 'idx' } }] };
    this.addTool('__BUILD_LIST__', state, { 'datasets_0|input': input }, { output: 'list' });
  }

  /** Adds a step that may be skipped, and one that picks its output or else its input. */
  private addBranch(): void {
    const input = this.pickSource('dataset');
    const id = this.addComposition(input, { when: '$(inputs.when)' }, this.pickSource('boolean'));
    const fields = { type: 'pick_value', tool_state: JSON.stringify({ mode: 'first_non_null', num_inputs: 2 }) };
    this.add(fields, { input_0: { id, output_name: 'out', kind: 'dataset' }, input_1: input }, { output: 'dataset' });
  }

  private addSubworkflow(): void {
    const input = this.pickSource('dataset', 'list');
    const isMapped = input.kind === 'list';
    const name = `${this.name}.${this.steps.length}`;
    const inner = new WorkflowLevel(this.random, this.options, name, this.depth + 1, this.mayHaveLists && !isMapped);
    const links: Record<string, Source> = {};
    const given = [input, ...(this.has('text') && this.random.is(0.5) ? [this.pickSource('text')] : [])];
    for (const [index, source] of given.entries()) {
      const isLabelled = index > 0 || !this.options.usesNumberedNames || this.random.is(0.7);
      const label = inner.addInput(index === 0 ? 'dataset' : source.kind, isLabelled);
      links[label ?? `${index}:Input dataset`] = Object.assign({ input_subworkflow_step_id: index }, source);
    }
    inner.addSteps(this.random.int(1, 3));
    const outputs = inner.marked.flatMap(({ id, output_name: output, label, kind }) => {
      if (label === null && !this.options.usesNumberedNames) return [];
      // A mapped subworkflow passes its inputs on as they are.
      if (isMapped && id < given.length) return [];
      return [[label ?? `${id}:${output}`, isMapped ? 'list' : kind]];
    });
    this.add({ type: 'subworkflow', subworkflow: inner.toFile() }, links, Object.fromEntries(outputs));
  }

  private drawComments(): JsonObject[] {
    const { random } = this;
    const all: JsonObject[] = [
      { type: 'text', data: { text: this.pick(WORDS), size: random.int(1, 5), ...(random.is(0.5) && { bold: true }) } },
      { type: 'markdown', data: { text: `# ${this.pick(WORDS)}\n\n- one\n` } },
      {
        type: 'freehand',
        data: {
          thickness: 5,
          line: [
            [0, 0],
            [10.5, random.int(1, 50)],
          ],
        },
      },
      { type: 'frame', data: { title: this.pick(WORDS) } },
    ];
    const contents = all.filter(() => random.is(0.5));
    return contents.map((content, id) => {
      const box = { position: [10 * random.int(-5, 80), 10 * random.int(-5, 80)], size: [200, 10 * random.int(5, 30)] };
      const draw = (count: number) => [...Array(count).keys()].filter(() => random.is(0.5));
      const children = content.type === 'frame' && { child_steps: draw(this.steps.length), child_comments: draw(id) };
      return { id, color: this.pick(COLOURS), ...box, ...content, ...children };
    });
  }
}

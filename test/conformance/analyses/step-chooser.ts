/** Chooses the next steps of a random analysis, from the items that its history has. Has no side effects but its draws. */
import type { SimRandom } from '../../sim/random.js';
import { countColumns, drawBundledRun } from './bundled-tools.js';
import { type CollectionView, type DatasetView, type ItemView, listLeaves } from './history-view.js';
import {
  type AnalysisAction,
  type ItemReference,
  listNamedItems,
  type ToolInputs,
  type UploadedElement,
  type WorkflowLink,
} from './steps.js';

const SAMPLES = ['liver', 'heart 2', 'Lung', 'lung.b', '10', '9'];
const TAGS = ['name:control', 'name:treated', 'name:day1', 'group:a', 'group:b', 'plain'];
const BUILDS = ['hg19', 'mm10'];
const DATATYPES = ['txt', 'tabular'];
/** How often an upload is a table, which the bundled tools need. */
const TABLE_SHARE = 0.85;
const TYPES = ['list', 'list', 'list:paired', 'list:list', 'paired'];
/** Keeps a mapped step from starting more jobs than a small server ends in some seconds. */
const DATASETS_MAX = 8;

type Dataset = DatasetView & { at: ItemReference };
type Collection = CollectionView & { at: ItemReference };

/** Thrown by a choice that the history has no items for. */
class NoChoiceError extends Error {}

export class StepChooser {
  private items: Record<string, ItemView> = {};
  private nextId = 0;
  private history: readonly (AnalysisAction & { id: number })[] = [];

  constructor(private readonly random: SimRandom) {}

  /** Returns one action, or an upload and the action that reads it. Their ids will follow those of `played`. */
  choose(played: StepChooser['history'], items: Record<string, ItemView>): AnalysisAction[] {
    this.items = items;
    this.history = played;
    this.nextId = played.length + 1;
    if (played.length < 2) return [played.length === 0 ? this.uploadCollection('list') : this.upload()];
    const choices: [weight: number, choose: () => AnalysisAction | AnalysisAction[]][] = [
      [3, () => this.upload()],
      [4, () => this.edit()],
      [2, () => this.collect()],
      [6, () => this.runTool()],
      [8, () => this.runBundledTool()],
      [6, () => this.operate()],
      [3, () => this.rerun()],
      [6, () => this.repair()],
      [1, () => ({ action: 'copy', target: this.anyItem(), copiesElements: this.random.is(0.5) })],
      [1, () => ({ action: 'delete', target: this.anyItem(), isRecursive: this.random.is(0.3) })],
      [3, () => this.runWorkflow()],
      [2, () => this.extract()],
      [1, () => ({ action: this.pick(['copy-history', 'export-import'] as const) })],
    ];
    const weighted = choices.flatMap(([weight, choose]) => Array.from({ length: weight }, () => choose));
    for (;;) {
      try {
        return [this.pick(weighted)()].flat();
      } catch (error) {
        if (!(error instanceof NoChoiceError)) throw error;
      }
    }
  }

  private pick<T>(from: readonly T[]): T {
    const picked = this.random.pick(from);
    if (picked === undefined) throw new NoChoiceError();
    return picked;
  }

  private shuffle<T>(all: readonly T[]): T[] {
    const keyed = all.map((one) => ({ one, key: this.random.float() }));
    return keyed.sort((a, b) => a.key - b.key).map(({ one }) => one);
  }

  private drawTags(): string[] {
    return TAGS.filter(() => this.random.is(0.2));
  }

  private listItems() {
    return Object.entries(this.items).flatMap(([item, view]) => (view.deleted ? [] : { ...view, at: { item } }));
  }

  private anyItem(): ItemReference {
    return this.pick(this.listItems()).at;
  }

  private listDatasets(): Dataset[] {
    return this.listItems().flatMap((one) =>
      listLeaves(one).map((leaf) => ({ ...leaf, at: { ...one.at, path: leaf.at } })),
    );
  }

  private dataset(): ItemReference {
    return this.pick(this.listItems().filter((one) => 'state' in one && one.state === 'ok')).at;
  }

  private collection(type = /./): Collection {
    const fitting = this.listItems().flatMap((one) => ('type' in one && type.test(one.type) ? one : []));
    const isUsable = (leaves: DatasetView[]) => leaves.length <= DATASETS_MAX && !leaves.some(({ deleted }) => deleted);
    // Later items are likelier, so that chains grow.
    const usable = fitting.filter((one) => one.elements.length > 0 && isUsable(listLeaves(one)));
    return this.pick([...usable, ...usable.slice(-2), ...usable.slice(-1)]);
  }

  private buildFile(name: string): UploadedElement {
    const word = this.random.is(0.15) ? 'bad' : 'good';
    const genes = Array.from({ length: 3 }, () => `gene${this.random.int(1, 4)}\t${this.random.int(1, 20)}\n`);
    const text = `${name}\t${this.random.int(100, 999)}\n${word}\t${this.nextId}\n${genes.join('')}`;
    const build = this.random.is(0.3) && { dbkey: this.pick(BUILDS) };
    const ext = this.random.is(TABLE_SHARE) ? 'tabular' : 'txt';
    return { name, text, ext, tags: this.drawTags(), ...build };
  }

  private upload(): AnalysisAction {
    if (this.random.is(0.5)) return this.uploadCollection(this.pick(TYPES));
    return { action: 'upload', file: this.buildFile(`${this.pick(SAMPLES)}.txt`) };
  }

  private uploadCollection(type: string): AnalysisAction {
    const build = ([level, ...inner]: string[]): UploadedElement[] => {
      const count = type === 'list' ? this.random.int(2, 3) : 2;
      const names = level === 'paired' ? ['forward', 'reverse'] : this.shuffle(SAMPLES).slice(0, count);
      return names.map((name) => (inner.length > 0 ? { name, elements: build(inner) } : this.buildFile(name)));
    };
    return { action: 'upload', type, file: { name: `batch ${this.nextId}`, elements: build(type.split(':')) } };
  }

  private edit(): AnalysisAction {
    const common = [{ tags: this.drawTags() }, { name: `renamed ${this.nextId}` }];
    if (this.random.is(0.4))
      return { action: 'edit', target: this.anyItem(), change: this.pick([...common, { visible: false }]) };
    const { at } = this.pick(this.listDatasets().filter(({ state, deleted }) => state === 'ok' && !deleted));
    const changes = [...common, { genome_build: this.pick(BUILDS) }, { datatype: this.pick(DATATYPES) }];
    return { action: 'edit', target: at, change: this.pick(changes) };
  }

  private collect(): AnalysisAction {
    const type = this.pick(TYPES);
    const sources = this.shuffle(this.listDatasets().filter(({ state, deleted }) => state === 'ok' && !deleted));
    const take = (name: string) => ({ name, from: this.pick(sources.splice(0, 1)).at });
    const getNames = (level = '') => (level === 'paired' ? ['forward', 'reverse'] : this.shuffle(SAMPLES).slice(0, 2));
    const [outer, inner] = type.split(':');
    const elements = getNames(outer).map((name) =>
      inner ? { name, elements: getNames(inner).map(take) } : take(name),
    );
    return { action: 'collect', name: `built ${this.nextId}`, type, elements, hides: this.random.is(0.5) };
  }

  private runTool(): AnalysisAction {
    const each = () => ({ ...this.collection().at, each: 'dataset' as const });
    const single = () => (this.random.is(0.75) ? each() : this.dataset());
    const whole = (type: 'list' | 'paired') => {
      const found = this.collection(new RegExp(`${type}$`));
      return found.type === type ? found.at : { ...found.at, each: type };
    };
    const choices: [string, () => ToolInputs][] = [
      ['stamp', () => ({ input: single() })],
      ['stamp', () => ({ input: each() })],
      ['check', () => ({ input: each(), lenient: false })],
      ['couple', () => ({ input: single(), other: this.random.is(0.5) ? this.dataset() : each() })],
      ['gather', () => ({ input: whole('list') })],
      ['gather', () => ({ input: [this.dataset(), this.dataset()] })],
      ['unite', () => ({ input: whole('paired') })],
      ['mirror', () => ({ input: whole('list') })],
      [this.pick(['halve', 'scatter']), () => ({ input: single() })],
    ];
    const [tool, choose] = this.pick(choices);
    return { action: 'tool', tool, inputs: choose() };
  }

  /** Picks a table or a collection of them. Later items are likelier, so that chains grow. */
  private tables() {
    const fitting = this.listItems().flatMap((one) => {
      const leaves = listLeaves(one);
      const columns = countColumns(leaves.map(({ download }) => download?.text ?? ''));
      const fits = leaves.length <= DATASETS_MAX && leaves.every(({ datatype }) => datatype === 'tabular');
      const each = 'type' in one && { each: 'dataset' as const };
      return fits && leaves.length > 0 && columns > 0 ? { ...one, columns, choice: { ...one.at, ...each } } : [];
    });
    return this.pick([...fitting, ...fitting.slice(-2), ...fitting.slice(-1)]);
  }

  private runBundledTool(): AnalysisAction {
    const [first, other] = [this.tables(), this.tables()];
    // Two different collections rarely match.
    const second = 'type' in first && 'type' in other ? first : other;
    const { tool, reads, settings } = drawBundledRun(this.random, Math.min(first.columns, second.columns));
    const data = reads.map((name, index) => [name, (index === 0 ? first : second).choice]);
    return { action: 'tool', tool, inputs: { ...Object.fromEntries(data), ...settings } };
  }

  private operate(): AnalysisAction[] {
    const run = (tool: string, inputs: ToolInputs): AnalysisAction[] => [
      { action: 'tool', tool: `__${tool}__`, inputs },
    ];
    const list = this.collection(/^list(?::paired)?$/);
    const input = list.at;
    const flat = () => this.collection(/^list$/).at;
    const names = this.shuffle(list.elements.map(({ identifier }) => identifier));
    const file = { item: `${this.nextId}.out` };
    const withFile = (lines: string[], actions: AnalysisAction[]): AnalysisAction[] => [
      { action: 'upload', file: { name: 'sheet', ext: 'tabular', text: `${lines.join('\n')}\n` } },
      ...actions,
    ];
    const choices = [
      () => run('FLATTEN', { input: this.collection(/:/).at }),
      () => run('FILTER_FAILED_DATASETS', { input }),
      () => run('SORTLIST', { input, 'sort_type|sort_type': 'alpha' }),
      () => run('EXTRACT_DATASET', { input: flat(), 'which|which_dataset': 'first' }),
      () => run('HARMONIZELISTS', { input1: input, input2: this.collection(new RegExp(`^${list.type}$`)).at }),
      () => run(this.pick(['CROSS_PRODUCT_FLAT', 'CROSS_PRODUCT_NESTED']), { input_a: flat(), input_b: flat() }),
      () => run('ZIP_COLLECTION', { input_forward: this.dataset(), input_reverse: this.dataset() }),
      () => run('ZIP_COLLECTION', { input_forward: { ...flat(), each: 'dataset' }, input_reverse: this.dataset() }),
      () => run('UNZIP_COLLECTION', { input: { ...this.collection(/:paired$/).at, each: 'paired' } }),
      () => run('UNZIP_COLLECTION', { input: this.collection(/^paired$/).at }),
      () =>
        run('MERGE_COLLECTION', {
          'inputs_0|input': input,
          'inputs_1|input': this.collection(new RegExp(`^${list.type}$`)).at,
          'advanced|conflict|duplicate_options': this.pick(['keep_first', 'keep_last', 'suffix_conflict']),
        }),
      () =>
        withFile(
          names.map((name, index) => `${name}\tnew${index}`),
          run('RELABEL_FROM_FILE', { input, 'how|how_select': 'tabular', 'how|labels': file }),
        ),
      () => withFile(names, run('SORTLIST', { input, 'sort_type|sort_type': 'file', 'sort_type|sort_file': file })),
      () =>
        withFile(
          names.slice(0, 1),
          run('FILTER_FROM_FILE', { input, 'how|how_filter': 'remove_if_absent', 'how|filter_source': file }),
        ),
      () =>
        withFile(
          names.map((name) => `${name}\t${this.pick(TAGS)}`),
          run('TAG_FROM_FILE', { input, tags: file, how: 'add' }),
        ),
    ];
    return this.pick(choices)();
  }

  /** Lists the results of the tools that the analysis has run from their forms. */
  private listResults(): Dataset[] {
    const runs = this.history.filter((step) => step.action === 'tool' && !step.tool.startsWith('__'));
    return this.listDatasets().filter(
      ({ at, deleted }) => !deleted && runs.some(({ id }) => at.item.startsWith(`${id}.`)),
    );
  }

  private rerun(): AnalysisAction {
    return { action: 'rerun', target: this.pick(this.listResults().filter(({ state }) => state === 'ok')).at };
  }

  /** Reruns a failed element. Half of the time, a step that waits for it comes first. */
  private repair(): AnalysisAction[] {
    const { at } = this.pick(this.listResults().filter(({ state }) => state === 'error'));
    const waiting: AnalysisAction = {
      action: 'tool',
      tool: 'stamp',
      inputs: { input: { item: at.item, each: 'dataset' } },
    };
    const rerun: AnalysisAction = { action: 'rerun', target: at, change: { lenient: true }, replaces: true };
    return this.random.is(0.5) ? [waiting, rerun] : [rerun];
  }

  private runWorkflow(): AnalysisAction {
    const drawActions = (): WorkflowLink['actions'] =>
      [
        {
          type: 'RenameDatasetAction',
          arguments: { newname: this.pick(['result', '#{input} done', '#{input|basename}']) },
        },
        { type: 'TagDatasetAction', arguments: { tags: this.pick(TAGS) } },
        { type: 'RemoveTagDatasetAction', arguments: { tags: this.pick(TAGS) } },
        { type: 'ChangeDatatypeAction', arguments: { newtype: this.pick(DATATYPES) } },
        { type: 'HideDatasetAction', arguments: {} },
      ].filter(() => this.random.is(0.3)) as WorkflowLink['actions'];
    if (this.random.is(0.5)) {
      const { at, columns } = this.tables();
      const links = [drawBundledRun(this.random, columns), { tool: 'stamp' }];
      return { action: 'workflow', input: at, links: links.map((link) => ({ ...link, actions: drawActions() })) };
    }
    const input = this.random.is(0.7) ? this.collection() : undefined;
    // A workflow would wait for ever for a paused input.
    if (input && listLeaves(input).some(({ state }) => state !== 'ok')) throw new NoChoiceError();
    const tools = [this.pick(['stamp', 'check', 'scatter']), input?.type.endsWith('list') ? 'gather' : 'stamp'];
    const links = tools.map((tool) => ({ tool, actions: drawActions() }));
    return { action: 'workflow', input: input?.at ?? this.dataset(), links };
  }

  private extract(): AnalysisAction {
    const { at } = this.pick(this.listResults().filter(({ state }) => state === 'ok'));
    const step = this.history.find(({ id }) => at.item.startsWith(`${id}.`));
    const given =
      step?.action === 'tool' && listNamedItems(step).length === 1 ? Object.values(step.inputs)[0] : undefined;
    if (typeof given !== 'object' || !('item' in given)) throw new NoChoiceError();
    const source = this.pick(this.listItems().filter((one) => one.at.item === given.item));
    const input = 'type' in source ? this.collection(new RegExp(`^${source.type}$`)) : undefined;
    if (input && listLeaves(input).some(({ state }) => state !== 'ok')) throw new NoChoiceError();
    // A bundled tool's settings name columns, which another input may lack.
    if (step?.action === 'tool' && Object.keys(step.inputs).length > 1 && step.tool !== 'check')
      return { action: 'extract', source: source.at, target: at, input: source.at };
    return { action: 'extract', source: source.at, target: at, input: input?.at ?? this.dataset() };
  }
}

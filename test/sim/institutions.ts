/** Generates the institutions of a random simulation: their nodes, software, lending and placement rules. */
import type { NodeOptions } from '../../node/options.js';
import type { NodeMachine, NodeSetup } from './node-machine.js';
import type { SimRandom } from './random.js';
import type { SimTool } from './tools.js';
import { getSimNodeName } from './world.js';

/** Each tool with the share of nodes that have it. The versions of a tool are in ascending order. */
const TOOLS: readonly [SimTool, number][] = [
  [{ id: 'caller', version: '1.0' }, 0.6],
  [{ id: 'caller', version: '2.0' }, 0.5],
  [{ id: 'mapper', version: '1.0', readsGenome: true }, 0.9],
  [{ id: 'sampler', version: '1.0', varies: true }, 0.9],
  [{ id: 'fragile', version: '1.0' }, 0.9],
  [{ id: 'special', version: '1.0' }, 0.3],
];
/** The contents that a node may have under each key. Both builds of hg38 have the same size. */
const GENOMES = {
  hg38: ['>hg38\nACGT\n', '>hg38\nACGT\n', '>hg38\nACGA\n', undefined],
  mm10: ['>mm10\nTTGA\n', undefined],
};
/**
 * Minimum number of other institutions that placement rules allow, so that data can become safe while one of them
 * drains.
 */
const PARTNERS_MIN = 2;

export class RandomInstitutions {
  /** Setups of the initial nodes, by node name. */
  readonly setups: Record<string, NodeSetup> = {};
  /** Whether this simulation has placement rules and local-only accounts. */
  readonly hasRules: boolean;
  private readonly rules = new Map<string, Partial<NodeOptions>>();

  constructor(
    nodes: number,
    private readonly chance: SimRandom,
  ) {
    const owners: string[] = [];
    // Give most additional nodes to one institution, so that it often has enough nodes for local-only accounts.
    const largest = getSimNodeName(chance.int(0, PARTNERS_MIN + 1));
    for (let index = 0; index < nodes; index++) {
      const isSibling = index > PARTNERS_MIN && chance.is(0.45);
      const sibling = chance.is(0.8) ? largest : (chance.pick(owners) as string);
      owners.push(isSibling ? sibling : getSimNodeName(index));
    }
    this.hasRules = chance.is(0.6);
    if (this.hasRules) this.drawRules([...new Set(owners)]);
    this.drawVolunteerConsent([...new Set(owners)]);
    for (const [index, institution] of owners.entries())
      this.setups[getSimNodeName(index)] = this.drawNode(institution);
  }

  /** Whether the rules of both institutions allow data of the first at the second. */
  allows(from: string, to: string): boolean {
    const sends = this.rules.get(from)?.['replication.maySendTo']?.includes(to) ?? true;
    const holds = this.rules.get(to)?.['replication.mayHoldFrom']?.includes(from) ?? true;
    return from === to || (sends && holds);
  }

  /**
   * Returns the setup of the node that replaces a lost or drained one. The institution is kept if placement rules may
   * name it.
   */
  successorOf(node: NodeMachine): NodeSetup {
    if (this.chance.is(0.3)) return { ...node.setup, institution: node.institution };
    return this.drawNode(this.hasRules ? node.institution : undefined);
  }

  private drawRules(names: readonly string[]): void {
    const { chance, rules } = this;
    for (let count = 0; count < names.length; count++) {
      const from = chance.pick(names) as string;
      const partners = names.filter((name) => name !== from && this.allows(from, name));
      if (partners.length <= PARTNERS_MIN) continue;
      const to = chance.pick(partners) as string;
      const [owner, option, excluded] = chance.is(0.5)
        ? ([from, 'replication.maySendTo', to] as const)
        : ([to, 'replication.mayHoldFrom', from] as const);
      const listed = (rules.get(owner)?.[option] ?? names).filter((name) => name !== excluded);
      rules.set(owner, { ...rules.get(owner), [option]: listed });
    }
  }

  /** Lets about half of the institutions opt in to the volunteers of most others. */
  private drawVolunteerConsent(names: readonly string[]): void {
    const { chance, rules } = this;
    for (const name of names.filter(() => chance.is(0.5))) {
      const sponsors = names.filter((other) => other !== name && chance.is(0.7));
      rules.set(name, { ...rules.get(name), 'replication.mayUseVolunteersOf': sponsors });
    }
  }

  private drawNode(institution: string | undefined): NodeSetup {
    const { chance } = this;
    const genomes: Record<string, string> = {};
    for (const [key, contents] of Object.entries(GENOMES)) {
      const content = chance.pick(contents);
      if (content !== undefined) genomes[key] = content;
    }
    return {
      institution,
      tools: TOOLS.filter(([, share]) => chance.is(share)).map(([tool]) => tool),
      genomes,
      failingTools: chance.is(0.4) ? ['fragile'] : [],
      hasLongRuns: true,
      options: {
        'jobs.slots': chance.int(2, 5),
        'jobs.lend': chance.is(0.5),
        'jobs.offload': chance.is(0.5),
        ...this.rules.get(institution ?? ''),
      },
    };
  }
}

/**
 * The steps of a rolling upgrade from the previous release, during which the user of each of three nodes keeps writing.
 * A node is lost or drained only while no other node runs its release, so that its user has to change the release.
 */

import { afterAll, beforeAll, expect } from 'vitest';
import { GATED_FORMAT_VERSION } from '../../../protocol/runtime/data-folder.js';
import { eventually } from '../stand-alone.js';
import { waitForStandbyCatchUp } from '../standby-process.js';
import type { MixedNetwork, Release } from './mixed-network.js';
import { expectAllUpgraded, useOldNetwork } from './old-network.js';
import { WritingUser } from './writing-user.js';

export const PREVIOUS_RELEASE = '0.6.0';
const USER_NAMES = { uppsala: 'ada', freiburg: 'bea', melbourne: 'cleo' };
type NodeId = keyof typeof USER_NAMES;
const NODES = Object.keys(USER_NAMES) as NodeId[];

const listOtherNodes = (node: NodeId) => NODES.filter((id) => id !== node);

export class RollingUpgrade {
  private readonly writers = new Map<NodeId, WritingUser>();

  private constructor(readonly network: MixedNetwork) {}

  /** Founds the network and starts the load before the tests of the current group, and ends both after them. */
  static use(): RollingUpgrade {
    const upgrade = new RollingUpgrade(useOldNetwork(PREVIOUS_RELEASE, { nodes: NODES }));
    beforeAll(() => upgrade.begin());
    afterAll(() => upgrade.stopWriting());
    return upgrade;
  }

  /** Restarts a process with another release, as a package manager does. A node then serves its user again. */
  async install(id: NodeId | 'coordinator' | 'standby', release: Release): Promise<void> {
    await this.network.stop(id, 'SIGTERM');
    await this.network.start(id, release);
    if (id !== 'coordinator' && id !== 'standby') return this.bringHome(id);
    await waitForStandbyCatchUp(this.network.folderOf('coordinator'));
    await this.waitForAll();
  }

  /** Kills a node, whose user the coordinator moves to another, and starts it again. */
  async failOver(node: NodeId): Promise<void> {
    await this.bringHome(node);
    await this.network.kill(node);
    await this.getWriter(node).waitForWork(listOtherNodes(node));
    await this.network.start(node);
  }

  /** Kills the coordinator and then a node, whose user gets a temporary home, and starts both again. */
  async failOverWithoutCoordinator(node: NodeId): Promise<void> {
    await this.bringHome(node);
    await this.network.kill('coordinator');
    await this.getWriter(node).waitForWork([node]);
    await this.network.kill(node);
    await this.getWriter(node).waitForWork(listOtherNodes(node));
    await this.network.launch(node);
    await this.getWriter(node).waitForWork([node]);
    await this.network.start('coordinator');
  }

  /** Drains a node, and makes it a member again by starting it with `release`. */
  async drain(node: NodeId, release: Release): Promise<void> {
    const { network } = this;
    await this.bringHome(node);
    await network.runOwnCommand(node, ['drain']);
    await network.stop(node);
    const { peers } = await network.listing();
    expect(peers.find(({ name }) => name === network.nameOf(node))).toMatchObject({ state: 'drained', accounts: 0 });
    await this.getWriter(node).waitForWork(listOtherNodes(node));
    await network.start(node, release);
    await this.bringHome(node);
  }

  /** Ends the load, and checks that the gate has opened, nothing acknowledged is lost, and all data is safe. */
  async finish(): Promise<void> {
    await this.waitForAll();
    await this.stopWriting();
    await expectAllUpgraded(this.network);
    for (const id of this.network.listRunning()) {
      const hasGatedFormat = async () => (await this.network.command(id, 'version')).format === GATED_FORMAT_VERSION;
      await eventually(`the release gate has opened at ${id}`, hasGatedFormat);
    }
    for (const writer of this.writers.values()) {
      await writer.expectNothingLost();
      await writer.user.expectSignIn();
    }
    await this.network.waitUntilSafe();
    await waitForStandbyCatchUp(this.network.folderOf('coordinator'));
  }

  private async begin(): Promise<void> {
    const { network } = this;
    await network.found();
    await network.waitUntilServing();
    await network.addStandby();
    for (const node of NODES) {
      const user = await network.signUp(USER_NAMES[node], node);
      this.writers.set(node, new WritingUser(network, user, await user.createHistory('load')));
    }
    await this.waitForAll();
    await network.waitUntilSafe();
  }

  private async bringHome(node: NodeId): Promise<void> {
    const writer = this.getWriter(node);
    await this.network.serveAt(writer.user, node);
    await writer.waitForWork([node]);
  }

  private async waitForAll(): Promise<void> {
    await Promise.all([...this.writers.values()].map((writer) => writer.waitForWork()));
  }

  private async stopWriting(): Promise<void> {
    await Promise.all([...this.writers.values()].map((writer) => writer.stop()));
  }

  private getWriter(node: NodeId): WritingUser {
    const writer = this.writers.get(node);
    if (writer === undefined) throw new Error(`${node} has no user`);
    return writer;
  }
}

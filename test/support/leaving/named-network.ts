/** A coordinator and three nodes under host names of their own with HTTPS, from which nodes leave in every way. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { getLoopbackAddress } from '../../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../../bin/demo/network.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { createTestNames, SlowLink, TestFront, type TestNames } from '../https-front.js';
import { CHEAP_HASHING_SETTING, eventually } from '../stand-alone.js';

export type NodeId = keyof typeof DEMO_INSTITUTIONS;
export type Departure = 'drain' | 'away' | 'kill' | 'revoke';

const IDS = Object.keys(DEMO_INSTITUTIONS) as NodeId[];
const SLOW_TOOL = `<tool id="slow_copy" name="Slow copy" version="1">
<command>sleep 5; cat '$input' > '$output'</command>
<inputs><param name="input" type="data" format="txt"/></inputs>
<outputs><data name="output" format="txt"/></outputs>
</tool>`;

export class NamedNetwork {
  readonly browserLink = new SlowLink();
  readonly scriptLink = new SlowLink();
  readonly names: TestNames;
  readonly front: TestFront;
  /** The network's address for a script, which cannot resolve the names. */
  readonly scriptFront: TestFront;
  readonly demo: DemoNetwork;
  private readonly fronts: Record<string, TestFront>;

  /** Without `hasPublicUrls`, pages stay at the network's address. */
  constructor(
    folder: string,
    private readonly hasPublicUrls: boolean,
  ) {
    const tools = join(folder, 'tools');
    mkdirSync(tools, { recursive: true });
    writeFileSync(join(tools, 'slow_copy.xml'), SLOW_TOOL);
    const address = getLoopbackAddress(1, 2);
    this.names = createTestNames(folder, address, ['galaxy.test', ...IDS.map((id) => `${id}.test`)]);
    this.front = new TestFront(this.names, 'galaxy.test', this.browserLink);
    this.scriptFront = new TestFront(this.names, undefined, this.scriptLink);
    this.fronts = Object.fromEntries(IDS.map((id) => [id, new TestFront(this.names, `${id}.test`, this.browserLink)]));
    const settings = [CHEAP_HASHING_SETTING, `tools.folders=["${tools}"]`, `uploads.privateHosts=["${address}"]`];
    this.demo = new DemoNetwork({
      folder,
      logLevel: 'info',
      port: 0,
      publicUrls: false,
      machines: { address: getLoopbackAddress(1, 1), launcher: () => this.names.launcher },
      nodeArguments: settings.flatMap((setting) => ['--set', setting]),
    });
  }

  async start(): Promise<void> {
    await Promise.all([this.front.start(), this.scriptFront.start()]);
    const [{ url }] = await Promise.all([
      this.demo.startCoordinator(['--set', `publicUrl=${this.front.url}`]),
      ...IDS.map((id) => this.startNode(id)),
    ]);
    this.front.target = url;
    this.scriptFront.target = url;
    for (const id of IDS) await this.demo.join(id);
    await this.untilAllServe();
  }

  stop(): void {
    for (const front of [this.front, this.scriptFront, ...Object.values(this.fronts)]) front.stop();
  }

  /** The origin of the pages that the node serves. */
  originOf(id: NodeId): string {
    return this.hasPublicUrls ? this.frontOf(id).url : this.front.url;
  }

  /** Returns the node that an `X-Galaxy-Node` header names. */
  findNode(header: unknown): NodeId | undefined {
    return IDS.find((id) => String(header).startsWith(DEMO_INSTITUTIONS[id].name));
  }

  /** After a drain or `away`, the node's address is gone. After a kill, its reverse proxy still answers. */
  async remove(id: NodeId, departure: Departure): Promise<void> {
    const node = this.demo.node(id);
    if (departure === 'kill') return void (await node.program.killGroup());
    if (departure === 'revoke') {
      const request = { who: node.place.name, reason: 'a test', acceptsLoss: true };
      return void (await sendControlCommand(this.demo.folderOf('coordinator'), 'revoke', request));
    }
    await node.command(departure);
    await node.program.exited;
    this.frontOf(id).stop();
  }

  async bringBack(id: NodeId): Promise<void> {
    await this.startNode(id);
    await this.untilAllServe();
  }

  private frontOf(id: NodeId): TestFront {
    return this.fronts[id] as TestFront;
  }

  private async startNode(id: NodeId): Promise<void> {
    const front = this.frontOf(id);
    await front.start();
    const address = this.hasPublicUrls ? ['--public-url', front.url] : [];
    // A node with a public URL does not report where it listens, so it takes its front's port on its own address.
    const listen = `${DEMO_INSTITUTIONS[id].address}:${new URL(front.url).port}`;
    front.target = `http://${listen}`;
    await this.demo.startNode(id, DEMO_INSTITUTIONS[id], ['--listen', listen, ...address]);
  }

  private async untilAllServe(): Promise<void> {
    await eventually('all nodes serve', async () => {
      const peers = (await this.demo.peers()) as { state: string; presence: string; urlVerified?: boolean }[];
      const serving = peers.filter(({ state, presence }) => state === 'serving' && presence === 'alive');
      return serving.filter(({ urlVerified }) => urlVerified === this.hasPublicUrls).length === IDS.length;
    });
  }
}

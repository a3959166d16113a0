/**
 * What 0.6.0 stored opens whole: a network of that release uses the features that it added, and is then upgraded as a
 * whole. The tests build on each other. upgrade-rolling.test.ts upgrades one process at a time.
 */
import { gunzipSync } from 'node:zlib';
import { beforeAll, expect, it } from 'vitest';
import { eventually } from '../support/stand-alone.js';
import { describeWithRelease, upgradeWholeNetwork, useOldNetwork } from '../support/upgrade/old-network.js';
import { ExpiringHistories, hda, RestrictedLibrary, startPausedWorkflow } from '../support/upgrade/scenarios.js';
import { expectEntriesKnown, RememberedResponses } from '../support/upgrade/stored-state.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

describeWithRelease('0.6.0')('a network of version 0.6.0', () => {
  const network = useOldNetwork('0.6.0', { nodes: ['uppsala', 'freiburg', 'melbourne'] });
  const responses = new RememberedResponses();
  /** Tess administers Uppsala, where Cleo works and Otto's histories expire. Bea comes from the drained Melbourne. */
  let tess: UpgradeTestUser;
  let cleo: UpgradeTestUser;
  let otto: ExpiringHistories;
  let bea: UpgradeTestUser;
  let library: RestrictedLibrary;
  let cleanup: { expired: string; expiring: string; notice: string };
  let resumeWorkflow: () => Promise<void>;
  let [history, controlled, download, secondKey, tableFromR] = ['', '', '', '', ''];

  /** Stores a job that took the result of one on an equal dataset, which is compared only after the submission. */
  async function storeCachedJob(): Promise<void> {
    const runCached = async () => {
      const input1 = hda(await cleo.upload(history, 'reads\n', { name: 'reads' }));
      const { jobs, outputs } = await cleo.script.runTool(history, 'cat1', { input1, use_cached_job: true });
      await cleo.waitUntilOk(outputs[0]?.id ?? '');
      return jobs[0]?.id;
    };
    const [first, second] = [await runCached(), await runCached()];
    expect(await cleo.script.api(`/api/jobs/${second}`)).toMatchObject({ copied_from_job_id: first });
    await responses.remember(cleo, `/api/jobs/${second}`);
  }

  async function cutWithCache(): Promise<string> {
    const inputs = { input: hda(tableFromR), columnList: 'c1,c3', delimiter: 'T', use_cached_job: true };
    const output = (await cleo.script.runTool(history, 'Cut1', inputs)).outputs[0]?.id ?? '';
    await cleo.waitUntilOk(output);
    return cleo.read(output);
  }

  /** Stores a result whose titles stand above the wrong columns. */
  async function storeWrongResult(): Promise<void> {
    tableFromR = await cleo.upload(history, 'mean\tfold\tpadj\ng1\t100\t2.5\t0.001\ng2\t50\t0.1\t0.9\n', {
      ext: 'tabular',
    });
    expect(await cutWithCache()).toBe('mean\tpadj\ng1\t2.5\ng2\t0.1\n');
  }

  /** Stores the link of a download, whose history then gets another dataset. */
  async function storePreparedDownload(): Promise<void> {
    const exported = await cleo.createHistory('exported');
    await cleo.upload(exported, 'in the archive\n');
    const path = `/api/histories/${exported}/prepare_store_download`;
    const prepared = await cleo.post<{ storage_request_id: string }>(path, { model_store_format: 'tgz' });
    download = `/api/short_term_storage/${prepared.storage_request_id}`;
    await cleo.upload(exported, 'added later\n');
  }

  async function storeAnalysis(): Promise<void> {
    history = await cleo.createHistory('analysis');
    await network.makeAdministrator(tess);
    library = await RestrictedLibrary.create(tess, cleo);
    controlled = await library.copyTo(cleo, history);
    await Promise.all([storeCachedJob(), storePreparedDownload(), storeWrongResult()]);
    resumeWorkflow = (await startPausedWorkflow(cleo, history, await cleo.upload(history, 'paused\n'))).resume;
    secondKey = await cleo.post<string>(`/api/users/${(await cleo.script.whoAmI()).id}/api_key`);
  }

  async function storeDrainedNode(): Promise<void> {
    await bea.work('before the drain');
    await network.runOwnCommand('melbourne', ['drain']);
    await network.stop('melbourne');
  }

  beforeAll(async () => {
    await network.found();
    await network.waitUntilServing();
    tess = await network.signUp('tess', 'uppsala', network.urlOf('uppsala'));
    [cleo, bea] = await Promise.all([network.signUp('cleo'), network.signUp('bea', 'melbourne')]);
    otto = new ExpiringHistories(await network.signUp('otto'));
    [cleanup] = await Promise.all([otto.store(network), storeAnalysis(), storeDrainedNode()]);
    await network.serveAt(bea, 'freiburg');
    await Promise.all([cleo.note(), bea.work('after the drain')]);
    await network.waitUntilSafe();
  });

  it('this version knows every log entry, and every folder opens whole', async () => {
    await upgradeWholeNetwork(network, async () => {
      expect.soft(await expectEntriesKnown(network.folderOf('uppsala'))).toContain('job.reused');
      for (const id of ['freiburg', 'coordinator']) await expectEntriesKnown(network.folderOf(id));
    });
    await Promise.all([cleo, bea].map((user) => user.expectUnchanged()));
    await responses.expectRepeated();
    await Promise.all([cleo, bea].map((user) => user.expectSignIn()));
  });

  it('the drained node stays drained', async () => {
    const { peers } = await network.listing();
    expect(peers.find(({ name }) => name === network.nameOf('melbourne'))).toMatchObject({ state: 'drained' });
  });

  it('both API keys of a user still work', async () => {
    for (const key of [cleo.key, secondKey])
      await new UpgradeTestUser('cleo', key, cleo.url).script.api('/api/histories');
  });

  it('a prepared download gives the data that it was prepared for', async () => {
    const { status, body } = await cleo.script.fetch(download);
    expect(status).toBe(200);
    const archive = gunzipSync(body).toString();
    expect([archive.includes('in the archive\n'), archive.includes('added later\n')]).toEqual([true, false]);
  });

  it("the job cache does not reuse a wrong result, and a stored table's dialect is found", async () => {
    expect(await cutWithCache()).toBe('\tfold\ng1\t2.5\ng2\t0.1\n');
  });

  it('a new job names the present version of Galaxy', async () => {
    const { jobs } = await cleo.script.runTool(history, 'cat1', { input1: hda(tableFromR) });
    expect(await cleo.script.api(`/api/jobs/${jobs[0]?.id}`)).toMatchObject({ galaxy_version: '26.1' });
  });

  it('a paused workflow continues', () => resumeWorkflow());

  it('a controlled copy closes with its library', async () => {
    expect(await cleo.read(controlled)).toBe(RestrictedLibrary.CONTENT);
    await library.admitOnly(tess);
    await eventually('the copy closes', async () => (await cleo.display(controlled)).status === 403);
  });

  it('a notice of expiry still waits to be seen, and the use of an expired history restores it', async () => {
    expect([await otto.waitForNotice(), await otto.isListed(cleanup.expiring)]).toEqual([cleanup.notice, true]);
    expect(await otto.isListed(cleanup.expired)).toBe(false);
    expect(await otto.user.script.api(`/api/histories/${cleanup.expired}`)).toMatchObject({ deleted: false });
  });
});

import { describe, expect, it, onTestFinished } from 'vitest';
import { checkWebClient } from '../../../../bin/doctor/web-client.js';
import { fetchWebClient } from '../../../../node/remote/assets/client-asset.js';
import { WebClientInstaller } from '../../../../node/web/client-installer.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import {
  CLIENT_FILES,
  createMachine,
  imitatePip,
  PIN,
  useScratchFolder,
  WHEEL,
  WHEEL_NAME,
  writeFiles,
} from '../../../fixtures/node/remote/wheel.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { eventually } from '../../../support/stand-alone.js';

function setUp({ hasSource = false, shared = 'shared/1.2.3', own = 'own/1.2.3' } = {}) {
  const at = useScratchFolder();
  writeFiles(at(), { [WHEEL_NAME]: WHEEL, file: '' });
  const clock = new ManualClock();
  const installer = new WebClientInstaller(
    { clock, log: silentLogger, fetch: (options) => fetchWebClient({ ...options, environment: { PATH: at('bin') } }) },
    { source: hasSource ? at('source') : null, folders: { shared: at(shared), own: at(own) }, pin: PIN },
  );
  onTestFinished(() => installer.stop());
  return {
    at,
    clock,
    installer,
    installPip: () => createMachine(at('bin'), { pip: imitatePip(`/bin/cp '${at(WHEEL_NAME)}' .`) }),
    reaches: (state: object) =>
      eventually('the installer has the state', async () => {
        expect(installer.state).toMatchObject(state);
        return true;
      }),
  };
}

describe('the web client installer', () => {
  it('gives the remedy without pip, and retries with backoff until pip is there', async () => {
    const { at, clock, installer, installPip, reaches } = setUp();
    await installer.start();
    await reaches({ is: 'waiting', nextTryMs: 15_000, problem: expect.stringContaining('python3-pip') });
    clock.advance(15_000);
    await reaches({ is: 'waiting', nextTryMs: 30_000 });
    installPip();
    clock.advance(30_000);
    await reaches({ is: 'ready', folder: at('shared/1.2.3') });
  });

  // Not even root can write below a file.
  it('downloads into the data folder if the installation is read-only', async () => {
    const { at, installer, installPip, reaches } = setUp({ shared: 'file/1.2.3' });
    installPip();
    await installer.start();
    await reaches({ is: 'ready', folder: at('own/1.2.3') });
  });

  it('does not show visitors the folder that cannot be written', async () => {
    const { at, installer, reaches } = setUp({ shared: 'file/1.2.3', own: 'file/1.2.3' });
    await installer.start();
    await reaches({ is: 'waiting', problem: expect.not.stringContaining(at()) });
  });

  it("has copied the operator's client into the data folder when it has started", async () => {
    const { at, installer } = setUp({ hasSource: true });
    writeFiles(at('source'), { [WHEEL_NAME]: WHEEL });
    await installer.start();
    expect(installer.state).toEqual({ is: 'ready', folder: at('own/1.2.3') });
  });

  it('starts with a folder of another version, says why it is not served, and notices its replacement', async () => {
    const { at, clock, installer, reaches } = setUp({ hasSource: true });
    writeFiles(at('source/dist'), { ...CLIENT_FILES, 'analysis.bundled.js': 'older' });
    await installer.start();
    expect(installer.state).toMatchObject({ is: 'waiting', problem: expect.stringMatching(/another version.*Remove/) });
    expect(JSON.stringify(installer.state)).not.toContain(at());
    writeFiles(at('source'), { [WHEEL_NAME]: WHEEL });
    clock.advance(15_000);
    await reaches({ is: 'ready' });
  });
});

describe("doctor's check of the web client", () => {
  it('asks for pip only if the client is missing and pip is too', async () => {
    const { at, installPip } = setUp();
    const check = () => checkWebClient({ source: null, dataFolder: at('data') }, { PATH: at('bin') }, PIN);
    expect(JSON.stringify(await check())).toMatch(/"warning".*pip is not installed.*python3-pip/);
    installPip();
    expect(JSON.stringify(await check())).toMatch(/"warning".*not installed yet/);
  });

  it('accepts the wheel, and names the path of another version', async () => {
    const { at } = setUp();
    const check = (source: string) => checkWebClient({ source, dataFolder: at('data') }, {}, PIN);
    expect(await check(at(WHEEL_NAME))).toMatchObject({ level: 'ok' });
    const source = writeFiles(at('package'), { 'dist/analysis.bundled.js': 'older' });
    expect(await check(source)).toMatchObject({
      level: 'warning',
      found: expect.stringMatching(`another version.*${source}`),
    });
  });
});

/** Runs Galaxy, its Tool Shed and Planemo from a Python environment. Their settings keep every request on loopback. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { GalaxyApiClient } from '../../../bin/node-commands/api-client.js';
import { Server, waitFor } from './server.js';

export const MASTER_KEY = 'round-trip-master-key';
export const ADMIN = { username: 'traveller', email: 'traveller@example.org', password: 'round-trip-password' };

const PLANEMO_MS = 600_000;
const LOG_CHARS_SHOWN = 4000;

export class PythonServers {
  private readonly children: ChildProcess[] = [];

  constructor(
    private readonly environment: string,
    private readonly folder: string,
  ) {}

  /** Starts a Tool Shed at `HOST:PORT`, and returns its administrator. */
  async startToolShed(listen: string): Promise<Server> {
    const folder = join(this.folder, 'shed');
    mkdirSync(join(folder, 'scratch'), { recursive: true });
    const settings = {
      root_dir: folder,
      data_dir: folder,
      database_connection: `sqlite:///${folder}/shed.sqlite?isolation_level=IMMEDIATE`,
      file_path: join(folder, 'repositories'),
      new_file_path: join(folder, 'scratch'),
      hgweb_config_dir: folder,
      whoosh_index_dir: join(folder, 'index'),
      template_cache_path: join(folder, 'templates'),
      tool_shed_url: `http://${listen}`,
      ...this.getCommonSettings(),
    };
    const file = join(folder, 'tool_shed.yml');
    writeFileSync(file, JSON.stringify({ tool_shed: settings }));
    const args = ['tool_shed.webapp.fast_factory:factory()', '-k', 'uvicorn.workers.UvicornWorker'];
    return this.serve('the Tool Shed', folder, listen, args, { TOOL_SHED_CONFIG_FILE: file });
  }

  /** Starts a Galaxy with a Celery worker at `HOST:PORT`, and returns its administrator. */
  async startGalaxy(listen: string, shedUrl: string): Promise<Server> {
    const folder = join(this.folder, 'galaxy');
    mkdirSync(folder, { recursive: true });
    const sheds = join(folder, 'sheds.xml');
    writeFileSync(sheds, `<tool_sheds><tool_shed name="Local" url="${shedUrl}/"/></tool_sheds>`);
    const settings = {
      data_dir: join(folder, 'state'),
      galaxy_infrastructure_url: `http://${listen}`,
      tool_sheds_config_file: sheds,
      fetch_url_allowlist: '127.0.0.0/8',
      conda_auto_init: false,
      conda_auto_install: false,
      involucro_auto_init: false,
      enable_mulled_containers: false,
      container_resolvers: [],
      biotools_use_api: false,
      // By default, each job starts another Python for its metadata, and every queue sleeps for a second.
      enable_celery_tasks: true,
      metadata_strategy: 'directory_celery',
      job_handler_monitor_sleep: 0.2,
      job_runner_monitor_sleep: 0.2,
      workflow_monitor_sleep: 0.2,
      ...this.getCommonSettings(),
    };
    const file = join(folder, 'galaxy.yml');
    writeFileSync(file, JSON.stringify({ galaxy: settings }));
    const variables = { GALAXY_CONFIG_FILE: file, GALAXY_VIRTUAL_ENV: this.environment, C_FORCE_ROOT: '1' };
    const args = ['galaxy.webapps.galaxy.fast_factory:factory()', '-k', 'galaxy.webapps.galaxy.workers.Worker'];
    const preload = ['--preload', '--config', 'python:galaxy.web_stack.gunicorn_config'];
    const admin = await this.serve('Galaxy', folder, listen, [...args, ...preload], variables);
    // The worker needs the database, which the server has created.
    const worker = [
      '--app',
      'galaxy.celery',
      'worker',
      '--pool',
      'solo',
      '-Q',
      'galaxy.internal,galaxy.external,celery',
    ];
    this.start('celery', worker, folder, variables);
    return admin;
  }

  /** Runs a Planemo command that names its server. */
  async runPlanemo(args: string[], cwd: string, variables: Record<string, string>): Promise<void> {
    const options = { cwd, env: this.getVariables(variables), timeout: PLANEMO_MS };
    await promisify(execFile)(join(this.environment, 'bin/planemo'), args, options).catch((error) => {
      throw new Error(`planemo ${args[0]} failed: ${`${error.stdout}${error.stderr}`.slice(-LOG_CHARS_SHOWN)}`);
    });
  }

  async stop(): Promise<void> {
    for (const child of this.children.splice(0)) {
      if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) continue;
      process.kill(-child.pid, 'SIGKILL');
      await once(child, 'exit');
    }
  }

  private getCommonSettings(): object {
    return {
      admin_users: ADMIN.email,
      bootstrap_admin_api_key: MASTER_KEY,
      id_secret: 'round-trips',
      log_level: 'WARNING',
    };
  }

  private getVariables(variables: Record<string, string>): NodeJS.ProcessEnv {
    const PATH = `${join(this.environment, 'bin')}:${process.env.PATH}`;
    return { ...process.env, PATH, VIRTUAL_ENV: this.environment, HOME: this.folder, no_proxy: '*', ...variables };
  }

  private start(program: string, args: string[], cwd: string, variables: Record<string, string>): ChildProcess {
    const log = openSync(join(cwd, `${program}.log`), 'w');
    const options = { cwd, env: this.getVariables(variables), detached: true };
    const child = spawn(join(this.environment, 'bin', program), args, { ...options, stdio: ['ignore', log, log] });
    closeSync(log);
    this.children.push(child);
    return child;
  }

  private async serve(
    name: string,
    folder: string,
    listen: string,
    args: string[],
    variables: Record<string, string>,
  ): Promise<Server> {
    // By default, an idle connection is closed after two seconds, which can be just as the client reuses it.
    const limits = ['--timeout', '600', '--keep-alive', '600'];
    const child = this.start('gunicorn', [...args, '--bind', listen, ...limits], folder, variables);
    const master = new Server(name, `http://${listen}`, MASTER_KEY);
    await waitFor(`${name} responds`, () => {
      if (child.exitCode === null && child.signalCode === null) return master.get('version').catch(() => false);
      throw new Error(
        `${name} has exited: ${readFileSync(join(folder, 'gunicorn.log'), 'utf8').slice(-LOG_CHARS_SHOWN)}`,
      );
    });
    await master.post('users', ADMIN);
    return signInAdmin(name, master.base);
  }
}

export async function signInAdmin(name: string, url: string): Promise<Server> {
  const authorization = `Basic ${btoa(`${ADMIN.email}:${ADMIN.password}`)}`;
  const client = new GalaxyApiClient(url);
  const { api_key: key } = await client.api<{ api_key: string }>('/api/authenticate/baseauth', {
    headers: { authorization },
  });
  return new Server(name, url, key);
}

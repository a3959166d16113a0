/** A real S3-compatible server (SeaweedFS) on loopback, with one bucket. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { S3mini } from 's3mini';
import { takeOwnPort } from './own-port.js';
import { programPath } from './programs.js';
import { eventually } from './stand-alone.js';

export const SEAWEEDFS_PATH = programPath('weed');
export const S3_TEST_CREDENTIALS = { AWS_ACCESS_KEY_ID: 'galaxy', AWS_SECRET_ACCESS_KEY: 'galaxy-secret' };
const OUTPUT_CHARS_MAX = 8000;

export interface S3Server {
  endpoint: string;
  stop(): Promise<void>;
}

export async function startS3(folder: string, port?: number): Promise<S3Server> {
  mkdirSync(folder, { recursive: true });
  const config = join(folder, 's3.json');
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = S3_TEST_CREDENTIALS;
  const credentials = [{ accessKey: accessKeyId, secretKey: secretAccessKey }];
  writeFileSync(config, JSON.stringify({ identities: [{ name: 'galaxy', credentials, actions: ['Admin'] }] }));
  const [master, volume, filer, s3] = [takeOwnPort(), takeOwnPort(), takeOwnPort(), port ?? takeOwnPort()];
  const ports = [`-master.port=${master}`, `-volume.port=${volume}`, `-filer.port=${filer}`, `-s3.port=${s3}`];
  // The Iceberg catalog has a fixed default port, so a second server on the machine would exit.
  ports.push('-s3.port.iceberg=0');
  const where = [
    '-ip=127.0.0.1',
    '-ip.bind=127.0.0.1',
    `-dir=${folder}`,
    '-volume.max=20',
    '-master.volumeSizeLimitMB=64',
  ];
  const child: ChildProcess = spawn(
    SEAWEEDFS_PATH as string,
    ['server', '-s3', `-s3.config=${config}`, ...where, ...ports],
    { stdio: ['ignore', 'ignore', 'pipe'] },
  );
  let output = '';
  child.stderr?.on('data', (chunk) => {
    output = `${output}${chunk}`.slice(-OUTPUT_CHARS_MAX);
  });
  const ended = new Promise<void>((resolve) => child.once('close', () => resolve()));
  const endpoint = `http://127.0.0.1:${s3}`;
  const client = new S3mini({ accessKeyId, secretAccessKey, endpoint: `${endpoint}/galaxy`, region: 'us-east-1' });
  await eventually(
    'the S3 server has a bucket',
    async () => child.exitCode !== null || (await client.createBucket()) || client.bucketExists(),
  );
  if (child.exitCode !== null) throw new Error(`SeaweedFS exited with code ${child.exitCode}:\n${output}`);
  return {
    endpoint,
    async stop() {
      child.kill('SIGKILL');
      await ended;
    },
  };
}

/** A real client, which ends with the test. TAILSCALE and TAILSCALED name its programs. */
import { execFile, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';

/** Returns a function that runs `tailscale` with these words. */
export function startClient(): (...words: string[]) => Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'ts-'));
  const socket = `--socket=${folder}/socket`;
  const flags = [socket, `--statedir=${folder}`, '--tun=userspace-networking', '--no-logs-no-support'];
  const daemon = spawn(process.env['TAILSCALED']!, flags, { stdio: 'ignore', env: { TS_LOGS_DIR: folder } });
  onTestFinished(() => {
    daemon.kill('SIGKILL');
    rmSync(folder, { recursive: true, maxRetries: 5 });
  });
  return async (...words) => (await promisify(execFile)(process.env['TAILSCALE']!, [socket, ...words])).stdout;
}

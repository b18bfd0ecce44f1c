/** Tailnet lock, which only a real client can enable. TAILSCALE and TAILSCALED name its programs. */
import { execFile, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { eventually } from '../walk/cluster';
import { DIALOG, inspectAll, lab, machines, press, see, visit } from '../walk/steps';

async function signingNode() {
  const folder = mkdtempSync(join(tmpdir(), 'ts-'));
  const socket = `--socket=${folder}/socket`;
  const flags = [socket, `--statedir=${folder}`, '--tun=userspace-networking', '--no-logs-no-support'];
  const daemon = spawn(process.env['TAILSCALED']!, flags, { stdio: 'ignore', env: { TS_LOGS_DIR: folder } });
  onTestFinished(() => {
    daemon.kill('SIGKILL');
    rmSync(folder, { recursive: true, maxRetries: 5 });
  });
  const run = async (...words: string[]) =>
    (await promisify(execFile)(process.env['TAILSCALE']!, [socket, ...words])).stdout;
  await lab.shell('hsraft users create ann; hsraft users set-role ann admin');
  const key = (await lab.shell('hsraft preauthkeys create --user ann')).trim();
  await eventually(() => run('up', `--login-server=${lab.url()}`, `--auth-key=${key}`, '--hostname=signer'));
  return run;
}

test('the commands that the console shows allow the lock and sign a machine', async () => {
  const tailscale = await signingNode();
  const settings = await visit('settings');
  await lab.shell((await settings.locator('pre', { hasText: 'lock allow' }).textContent())!);
  await see(settings, 'pre', 'tailscale lock init');
  await tailscale('lock', 'init', '--confirm', /tlpub:\w+/.exec(await tailscale('lock', 'status'))![0]);
  const id = await lab.addMachine('ann', 'laptop');
  await see(settings, 'p', 'Only one usable signing machine');
  await see(settings, 'pre', 'tailscale lock sign');
  await settings.getByRole('heading', { name: 'Tailnet lock' }).evaluate((title) => title.scrollIntoView());
  await inspectAll(settings, 'lock-settings', 3600);

  const list = await visit('machines');
  await see(list, 'button', 'Locked out');
  const page = await visit(`machines/${id}`);
  const command = page.locator('pre', { hasText: 'tailscale lock sign' });
  const words = (await command.textContent())!.split(' ').slice(1);
  await inspectAll(page, 'lock-machine');
  await eventually(() => tailscale(...words));
  await command.waitFor({ state: 'detached' });
  expect((await machines('laptop'))[0]!.lockedOut).toBe(false);

  const signer = await visit(`machines/${(await machines('signer'))[0]!.id}`);
  await press(signer, 'Delete…');
  await see(signer, DIALOG, 'Signing machines of tailnet lock');
});

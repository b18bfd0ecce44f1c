/** Tailnet lock, which only a real client can enable. */
import { expect, test } from 'vitest';
import { eventually } from '../walk/cluster';
import { DIALOG, inspectAll, lab, machines, press, see, visit } from '../walk/steps';
import { startClient } from './client';

async function signingNode() {
  const run = startClient();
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

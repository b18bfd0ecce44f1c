import type { Component } from 'svelte';
import { languages } from './i18n/index.svelte';
import Machines from './views/Machines.svelte';

type Load = () => Promise<{ default: Component }>;

/** The console's pages. The first comes with the frame, the others when they are needed. */
export const sections = {
  machines: () => Promise.resolve({ default: Machines }),
  overview: () => import('./views/Overview.svelte'),
  mine: () => import('./views/Mine.svelte'),
  groups: () => import('./views/Groups.svelte'),
  users: () => import('./views/Users.svelte'),
  keys: () => import('./views/Keys.svelte'),
  routes: () => import('./views/Routes.svelte'),
  services: () => import('./views/Services.svelte'),
  policy: () => import('./views/Policy.svelte'),
  access: () => import('./views/Access.svelte'),
  settings: () => import('./views/Settings.svelte'),
  cluster: () => import('./views/Cluster.svelte'),
  log: () => import('./views/Log.svelte'),
} satisfies Record<string, Load>;

export type Section = keyof typeof sections;

/** Pages without a place in the head. */
const others: Record<string, Load> = {
  machine: () => import('./views/Machine.svelte'),
  diagnose: () => import('./views/Diagnose.svelte'),
  login: () => import('./views/Login.svelte'),
  add: () => import('./views/Add.svelte'),
};

/** Pages that need no session, and have no frame. */
export const standalone: Partial<Record<string, Load>> = {
  invite: () => import('./views/Invite.svelte'),
  'test-sign-in': () => import('./views/TestSignIn.svelte'),
};

export function loadSection(name: string): Promise<{ default: Component }> {
  const all: Record<string, Load> = { ...sections, ...others };
  return (all[name] ?? all['machines']!)();
}

/**
 * Fetches every part while the member it comes from is alive, and has the browser keep all of them, so that neither the
 * next page nor a reload needs that member.
 */
export async function keepEverything(): Promise<void> {
  const parts = [() => import('./actions/NodeMenu.svelte'), () => import('./parts/editor')];
  const loads = [...Object.values(sections), ...Object.values(others), ...parts];
  const words = Object.values(languages).map(({ load }) => load);
  for (const load of [...words, ...loads]) await load().catch(() => undefined);
  if (!('serviceWorker' in navigator)) return;
  const base = new URL('.', document.baseURI).href;
  const registration = await navigator.serviceWorker.register(workerUrl(base), { scope: base }).catch(() => null);
  if (!registration) return;
  const { active } = await navigator.serviceWorker.ready;
  const fetched = performance.getEntriesByType('resource').map(({ name }) => name);
  const assets = fetched.filter((name) => name.startsWith(`${base}assets/`));
  // The page last: it is of no use without the rest.
  active?.postMessage({ files: [...new Set([...assets, `${base}icon.svg`, base])] });
}

/** The page's security policy lets no text become a script; this one is named in it. */
function workerUrl(base: string): string {
  const url = `${base}worker.js`;
  const factory = (
    window as { trustedTypes?: { createPolicy(name: string, rules: object): { createScriptURL(url: string): string } } }
  ).trustedTypes;
  return factory ? factory.createPolicy('hsraft-worker', { createScriptURL: () => url }).createScriptURL(url) : url;
}

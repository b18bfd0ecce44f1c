/** Where services are read and changed. */
import type { ServiceDefinition, ServiceDetails } from '../api/types';
import { changes } from './changes.svelte';

export const SERVICES = '/api/v1/service';

/** Changes go through Tailscale's routes. */
export const definitionPath = (name: string) => `/api/v2/tailnet/-/services/${encodeURIComponent(name)}`;

/** A PUT replaces the whole service, so it must also carry what a form does not show. */
export function definitionOf(service: ServiceDetails): ServiceDefinition {
  const { name, displayName, addresses, comment, annotations, ports, tags } = service;
  return { name, displayName, addrs: addresses, comment, annotations, ports, tags };
}

export function createService(name: string, json: ServiceDefinition): Promise<unknown> {
  return changes.send({ path: definitionPath(name), method: 'PUT', json, headers: { 'If-None-Match': '*' } });
}

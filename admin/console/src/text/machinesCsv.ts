import type { NodeRow } from '../api/types';
import { saveFile, toCsv } from './csv';

export function saveMachines(nodes: NodeRow[]): void {
  const rows = nodes.map((node) => [
    node.id,
    node.name,
    node.user?.name ?? '',
    node.tags.join(' '),
    ...[0, 1].map((index) => node.addresses[index] ?? ''),
    node.os,
    node.clientVersion,
    node.online ? 'online' : 'offline',
    node.lastSeen ?? '',
    node.expiry ?? '',
    node.approvedRoutes.join(' '),
  ]);
  const head = [
    'id',
    'name',
    'user',
    'tags',
    'address 1',
    'address 2',
    'system',
    'tailscale',
    'state',
    'last seen',
    'key ends',
    'routes',
  ];
  saveFile('machines.csv', toCsv([head, ...rows]), 'text/csv');
}

import { quote } from './commands';

export type System = 'linux' | 'macos' | 'windows' | 'phone';

export interface UpWish {
  system: System;
  server: string;
  key: string;
  routes?: string[];
  exitNode?: boolean;
  acceptRoutes?: boolean;
  ssh?: boolean;
  hostname?: string;
}

const PROGRAMS: Record<System, string> = {
  linux: 'sudo tailscale',
  // The application puts no command on the path.
  macos: '/Applications/Tailscale.app/Contents/MacOS/Tailscale',
  windows: 'tailscale',
  phone: 'tailscale',
};

/** The whole line that brings a machine in, for the shell of its system. */
export function upLine(wish: UpWish): string {
  const word = (text: string) =>
    wish.system === 'windows' && quote(text) !== text ? `'${text.replaceAll("'", "''")}'` : quote(text);
  const flags = [
    `--login-server=${wish.server}`,
    `--auth-key=${wish.key}`,
    wish.routes?.length && `--advertise-routes=${wish.routes.join(',')}`,
    wish.exitNode && '--advertise-exit-node',
    // Elsewhere it is so anyway.
    wish.acceptRoutes && wish.system === 'linux' && '--accept-routes',
    wish.ssh && wish.system !== 'windows' && '--ssh',
    wish.hostname && `--hostname=${wish.hostname}`,
  ].filter((flag) => typeof flag === 'string' && flag !== '');
  return [PROGRAMS[wish.system], 'up', ...flags.map((flag) => word(String(flag)))].join(' ');
}

/** A network such as `10.0.0.0/24`; the server reads it more strictly. */
export function isNetwork(text: string): boolean {
  const [address = '', length = ''] = text.split('/', 2);
  const isV4 = /^(\d{1,3}\.){3}\d{1,3}$/.test(address) && address.split('.').every((part) => Number(part) < 256);
  const isV6 = address.includes(':') && /^[\da-f:]+$/i.test(address);
  return (isV4 || isV6) && /^\d{1,3}$/.test(length) && Number(length) <= (isV4 ? 32 : 128);
}

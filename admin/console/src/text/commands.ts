/** The command line that does what a button does. */

/** One word of a shell command, in quotes where it needs them. */
export function quote(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

export function command(...words: (string | number)[]): string {
  return ['hsraft', ...words.map((word) => quote(String(word)))].join(' ');
}

/** The same for many machines, a line each. */
export function commands<T>(machines: T[], line: (machine: T) => string[]): string {
  return machines.map((machine) => command(...line(machine))).join('\n');
}

/** For what only the API can do. */
export function curl(method: string, url: string, json: unknown): string {
  return `curl -X ${method} -H "Authorization: Bearer $API_KEY" ${quote(url)} -d ${quote(JSON.stringify(json))}`;
}

/** What makes a machine a host of a service: a line for each of its TCP ports, or forwarding of all its traffic. */
export function serveCommand({ name, ports }: { name: string; ports: string[] }): string {
  const numbers = (ports.length > 0 ? ports : ['tcp:80']).map((port) => /^tcp:(\d+)$/.exec(port)?.[1]);
  const targets = numbers.includes(undefined) ? ['--tun'] : numbers.map((port) => `--tcp=${port} 127.0.0.1:${port}`);
  return targets.map((target) => `tailscale serve --service=${name} ${target}`).join('\n');
}

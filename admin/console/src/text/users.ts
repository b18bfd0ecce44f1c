import type { User } from '../api/types';

/**
 * The users whom a typed name or mail address can mean. As at the server, the exact spelling comes first; several are
 * ambiguous, and none of them may be chosen in silence.
 */
export function findUsers<T extends Pick<User, 'name' | 'email'>>(users: T[], text: string): T[] {
  if (text === '') return [];
  const find = (fold: (name: string) => string) =>
    users.filter(({ name, email }) => fold(name) === fold(text) || fold(email) === fold(text));
  const exact = find((name) => name);
  return exact.length > 0 ? exact : find((name) => name.toLowerCase());
}

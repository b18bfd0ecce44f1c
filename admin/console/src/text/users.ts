import type { User } from '../api/types';

/** The user whom a typed name or mail address means. As at the server, the exact spelling comes first. */
export function findUser<T extends Pick<User, 'name' | 'email'>>(users: T[], text: string): T | undefined {
  if (text === '') return undefined;
  const find = (fold: (name: string) => string) =>
    users.find(({ name, email }) => fold(name) === fold(text) || fold(email) === fold(text));
  return find((name) => name) ?? find((name) => name.toLowerCase());
}

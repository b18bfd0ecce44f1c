import { remember, remembered } from '../state/storage';
import type { Messages } from './en';
import { isolating } from './isolate';

export type { Messages } from './en';

/** The first view fetches only the language that it shows. */
export const languages = {
  en: { name: 'English', load: async (): Promise<Messages> => (await import('./en')).en },
  zh: { name: '中文', load: async (): Promise<Messages> => (await import('./zh')).zh },
};

type Code = keyof typeof languages;
const isCode = (code: string | null): code is Code => code !== null && Object.hasOwn(languages, code);

/** The one that was chosen, or the browser's first language that is one of ours. */
function wanted(): Code {
  const ofBrowser = navigator.languages.map((code) => code.slice(0, 2).toLowerCase());
  return [remembered('language'), ...ofBrowser].find(isCode) ?? 'en';
}

class Language {
  code = $state(wanted());
  /** Set by `show`, before anything is drawn. */
  t = $state.raw<Messages>()!;

  async show(code: Code): Promise<void> {
    this.t = isolating(await languages[code].load());
    this.code = code;
  }

  async choose(code: string): Promise<void> {
    if (!isCode(code)) return;
    remember('language', code);
    await this.show(code);
  }

  get choices(): { code: string; name: string }[] {
    return Object.entries(languages).map(([code, { name }]) => ({ code, name }));
  }
}

/** The language of the page: `lang.t` has its words. */
export const lang = new Language();

/** Where each file of the repository lies in the site: `docs/` is its root, and the rest is below `project/`. */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { posix as path } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const CHINESE = 'zh-CN/';
const PROJECT = ['ARCHITECTURE', 'CHANGELOG', 'CONTRIBUTING', 'CONVENTIONS', 'SECURITY'].map((name) => `${name}.md`);

const read = (file: string): string => readFileSync(path.join(ROOT, file), 'utf8');
const exists = (file: string): boolean => existsSync(path.join(ROOT, file));

/** Browsers show a sample file as text only if its name ends like that. */
function place(file: string): string {
  if (file.startsWith('docs/')) return file.slice('docs/'.length).replace('README', 'index');
  return `project/${file}${PROJECT.includes(file) ? '' : '.txt'}`;
}

const hasTranslation = (file: string): boolean => exists(file.replace(/^(docs\/)?/, `docs/${CHINESE}`));

/** Writes the generator's input. A page without a translation is in the Chinese site too, in English. */
export function stage(folder: string): void {
  rmSync(folder, { recursive: true, force: true });
  cpSync(path.join(ROOT, 'docs/images'), path.join(folder, 'images'), { recursive: true });
  const write = (name: string, text: string): void => {
    mkdirSync(path.dirname(path.join(folder, name)), { recursive: true });
    writeFileSync(path.join(folder, name), text);
  };
  const convert = (file: string, isChinese: boolean): string =>
    read(file)
      .replaceAll(/^ *<!--.*-->\n/gm, '')
      .replaceAll(/(?<!\\)\]\(([^)#:\s]+)(#[^)\s]*)?\)/g, (_, link: string, anchor?: string) => {
        const target = path.join(path.dirname(file), link);
        const isPage = target.endsWith('.md') && (target.startsWith('docs/') || PROJECT.includes(target));
        if (!isPage && !target.startsWith('docs/')) write(`public/${place(target)}`, read(target));
        const staysChinese = isChinese && isPage && !target.includes(CHINESE) && !hasTranslation(target);
        return `](/${staysChinese ? CHINESE : ''}${place(target)}${place(target).endsWith('.txt') ? '' : (anchor ?? '')})`;
      });
  const docs = readdirSync(path.join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' });
  for (const file of [...docs.filter((name) => name.endsWith('.md')).map((name) => `docs/${name}`), ...PROJECT]) {
    const isChinese = file.includes(CHINESE);
    write(place(file), convert(file, isChinese));
    if (!isChinese && !hasTranslation(file)) write(CHINESE + place(file), convert(file, true));
  }
}

/** The navigation has the sections and pages of the manual's index. */
export function sidebar(isChinese: boolean): { text: string; collapsed: boolean; items: object[] }[] {
  const prefix = isChinese ? CHINESE : '';
  const sections = read(`docs/${prefix}README.md`).split('\n## ').slice(1);
  return sections.map((section, index) => ({
    text: section.slice(0, section.indexOf('\n')),
    collapsed: index > 0,
    items: [...section.matchAll(/^\| \[(.*?)\]\((?:\.\.\/)?(.*?)\.md\)/gm)].map(([, text, page]) => ({
      text,
      link: `/${prefix}${page}`,
    })),
  }));
}

import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vitepress';
import { sidebar, stage } from './pages';

// Below this package, where the generator finds its modules.
const SOURCE = fileURLToPath(new URL('../dist/source', import.meta.url));
stage(SOURCE);

/** As on GitHub, so that one link works in both places. */
const slugify = (heading: string): string =>
  heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');

export default defineConfig({
  title: 'hsraft',
  description: 'A highly available control server for Tailscale clients',
  base: process.env['SITE_BASE'] ?? '/',
  srcDir: SOURCE,
  outDir: '../../dist/site',
  // The examples' addresses, such as that of a lab cluster.
  ignoreDeadLinks: 'localhostLinks',
  markdown: {
    anchor: { slugify },
    // The pages are plain Markdown: braces and angle brackets are text.
    html: false,
    linkify: false,
    attrs: { disable: true },
    languageAlias: { hujson: 'jsonc', promql: 'sql' },
  },
  locales: {
    root: { label: 'English', lang: 'en', themeConfig: { sidebar: sidebar(false) } },
    'zh-CN': {
      label: '简体中文',
      lang: 'zh-CN',
      themeConfig: {
        sidebar: sidebar(true),
        outline: { label: '本页内容' },
        docFooter: { prev: '上一页', next: '下一页' },
        sidebarMenuLabel: '目录',
        returnToTopLabel: '回到顶部',
        darkModeSwitchLabel: '外观',
      },
    },
  },
  themeConfig: {
    search: {
      provider: 'local',
      options: {
        miniSearch: {
          options: {
            // Chinese has no spaces between its words.
            tokenize: (text: string) =>
              [...new Intl.Segmenter('zh', { granularity: 'word' }).segment(text.replaceAll(/[._]/g, ' '))]
                .filter(({ isWordLike }) => isWordLike)
                .map(({ segment }) => segment),
          },
          searchOptions: { combineWith: 'AND' },
        },
        locales: {
          'zh-CN': {
            translations: {
              button: { buttonText: '搜索', buttonAriaLabel: '搜索' },
              modal: { noResultsText: '没有找到', footer: { selectText: '打开', navigateText: '切换', closeText: '关闭' } },
            },
          },
        },
      },
    },
  },
});

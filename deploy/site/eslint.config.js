import tseslint from 'typescript-eslint';

export default tseslint.config({ ignores: ['.vitepress/*/'] }, ...tseslint.configs.strictTypeChecked, {
  languageOptions: { parserOptions: { projectService: true } },
});

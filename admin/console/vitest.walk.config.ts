import { defineConfig } from 'vitest/config';

/** The walk and the measurements need Chromium and a cluster; the unit tests need neither. */
export default defineConfig({
  test: {
    include: ['tests/{walk,clients,measure}/*.test.ts'],
    fileParallelism: false,
    testTimeout: 600_000,
    hookTimeout: 300_000,
  },
});

// SPDX-License-Identifier: Apache-2.0
import js from '@eslint/js';
import {defineConfig} from 'eslint/config';
import ts from 'typescript-eslint';

export default defineConfig(
  js.configs.recommended,
  {languageOptions: {globals: Object.fromEntries(Object.getOwnPropertyNames(globalThis).map((name) => [name, 'readonly']))}},
  {
    files: ['**/*.ts'],
    extends: ts.configs.recommendedTypeChecked,
    languageOptions: {parserOptions: {projectService: true}},
    rules: {'@typescript-eslint/prefer-promise-reject-errors': ['error', {allowThrowingUnknown: true}]},
  },
);

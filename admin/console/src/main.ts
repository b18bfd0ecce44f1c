import { mount } from 'svelte';
import './app.css';
import App from './App.svelte';
import { lang } from './i18n/index.svelte';

void lang.show(lang.code).then(() => mount(App, { target: document.getElementById('console')! }));

import { Store } from "./store";

const system = matchMedia("(prefers-color-scheme: dark)");
const systemTheme = () => (system.matches ? "dark" : "light");
export const theme = new Store("");

function apply() {
  const name = localStorage.getItem("theme") ?? systemTheme();
  document.documentElement.style.colorScheme = name;
  theme.set(name);
}

/** After a return to the theme of the system, the page follows the system again. */
export function toggleTheme() {
  const next = theme.value === "dark" ? "light" : "dark";
  if (next === systemTheme()) localStorage.removeItem("theme");
  else localStorage.setItem("theme", next);
  apply();
}

system.addEventListener("change", apply);
apply();

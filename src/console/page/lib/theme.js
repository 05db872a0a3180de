// The color scheme follows the system's until the user chooses one, which the browser remembers.

const system = matchMedia("(prefers-color-scheme: dark)");

export const currentTheme = () =>
  localStorage.getItem("theme") ?? (system.matches ? "dark" : "light");
export const otherTheme = () => (currentTheme() === "dark" ? "light" : "dark");
export const switchTheme = () => localStorage.setItem("theme", otherTheme());
export const onSystemThemeChange = (listener) => system.addEventListener("change", listener);

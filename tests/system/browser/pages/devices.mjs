// How a person uses a page: with the mouse, or with the keyboard alone.

const KEYS_MAX = 200;

export const mouse = {
  name: "mouse",
  choose: control => control.click(),
  write: (control, text) => control.fill(text),
};

export const keyboard = {
  name: "keyboard",
  async choose(control) {
    await focus(control);
    const isChoice = await control.evaluate(it => ["radio", "checkbox"].includes(it.type));
    await control.page().keyboard.press(isChoice ? "Space" : "Enter");
  },
  async write(control, text) {
    await focus(control);
    const isDate = await control.evaluate(it => it.type === "date");
    // The browser is American: month, day, year.
    if (isDate) await control.page().keyboard.type(text.replace(/(\d+)-(\d+)-(\d+)/, "$2$3$1"));
    else await control.page().keyboard.insertText(text);
  },
};

/** Fails if the keyboard does not reach the control. */
async function focus(control) {
  await control.waitFor();
  for (let n = 0; n < KEYS_MAX; n++) {
    const key = await control.evaluate(it => {
      const active = document.activeElement;
      // Tab reaches one of the choices, and the arrows reach the others.
      return it === active ? null : it.type === "radio" && active.name === it.name ? "ArrowDown" : "Tab";
    });
    if (!key) return;
    await control.page().keyboard.press(key);
  }
  throw new Error(`the keyboard does not reach ${control}`);
}

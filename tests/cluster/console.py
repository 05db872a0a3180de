"""The web console in a real browser.

If RUTILE_TEST_SCREENSHOTS names a directory, the tests save a picture of each view that they check there.
"""
import os
import pathlib
import sys
import unittest

import harness
from harness import wait_until

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'sim'))
import browser  # noqa: E402

# The narrowest window that the console supports.
WIDTH = 1024
OVERFLOWING = """return [document.documentElement, ...document.querySelectorAll('.card')]
    .filter((element) => element.scrollWidth > element.clientWidth + 1)
    .map((element) => element.innerText.slice(0, 80))"""


class Console(browser.Browser):
    """A window that shows the console of one node at a time."""

    def __init__(self) -> None:
        if not browser.find():
            raise unittest.SkipTest('no browser: scripts/install-deps --browser')
        super().__init__(width=WIDTH, accepts_any_certificate=True)
        self.origin = ''

    def connect(self, address: str, path: str = '/console/') -> None:
        self.origin = f'{"https" if "tls" in harness.enabled.names else "http"}://{address}'
        self.visit(self.origin + path)

    def type(self, selector: str, *keys: str) -> None:
        """Replaces the text of a field, once it exists."""
        wait_until(selector, lambda: self.texts(selector))
        self.run('const field = document.querySelector(arguments[0]); field.focus(); field.select()', selector)
        self.press(*keys)

    def log_in(self) -> None:
        """Logs in with the cluster's secret, if the cluster has access control."""
        if 'access' in harness.enabled.names:
            self.type('.login input', *pathlib.Path(os.environ['RUTILE_TOKEN_FILE']).read_text().strip(), 'Enter')
        wait_until('the navigation', lambda: self.texts('.sidebar'))

    def texts(self, selector: str) -> list[str]:
        return list(self.run('return [...document.querySelectorAll(arguments[0])].map((e) => e.innerText)', selector))

    def await_text(self, selector: str, *words: str) -> str:
        """Waits for an element that has all the words, and returns its text."""
        def found() -> list[str]:
            return [text for text in self.texts(selector) if all(word in text for word in words)]
        try:
            return str(wait_until(f'{words} in {selector}', found)[0])
        except AssertionError as error:
            raise AssertionError(f'{error}; the page shows {self.texts("body")} {self.console()}') from None

    def show(self, view: str) -> None:
        """Opens a view, such as 'regions?q=k', and waits until it has loaded."""
        self.call('POST', f'{self.session}/execute/async', {'args': [f'#/{view}'], 'script': """
            const [hash, done] = arguments;
            if (location.hash === hash) return done();
            addEventListener('hashchange', () => done(), {once: true});
            location.hash = hash;"""})
        self.await_text('.view[aria-busy=false]:not(.stale)')

    def errors(self) -> list[str]:
        """Returns the script errors and policy violations since the last call. Failed requests are not among them."""
        return [entry['message'] for entry in self.console()
                if entry['level'] in ('WARNING', 'SEVERE') and entry['source'] != 'network']

    def overflowing(self) -> list[str]:
        """Returns the start of each part of the page that is too wide for the window."""
        return list(self.run(OVERFLOWING))

    def save_picture(self, name: str) -> None:
        if directory := os.environ.get('RUTILE_TEST_SCREENSHOTS'):
            self.screenshot(pathlib.Path(directory, f'{name}.png'))

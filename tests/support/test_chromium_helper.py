"""Tests of the helper that operates Chromium."""

import pytest

from tests.support.chromium import NEEDS_CHROMIUM, ChromiumError, chromium

pytestmark = [NEEDS_CHROMIUM, pytest.mark.slow, pytest.mark.real]


async def test_polling_survives_a_navigation_but_not_an_exception(tmp_path):
    async with chromium(tmp_path) as browser:
        page = await browser.open("about:blank")
        navigate = "new Promise(() => { location.href = 'about:blank?second' })"
        assert await page.until(f"location.search || {navigate}") == "?second"
        with pytest.raises(ChromiumError, match="ReferenceError"):
            await page.until("undeclared")

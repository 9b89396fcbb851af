"""Generates the site's image for link previews: `python -m tests.docs.site_preview DIR`.

DIR is a folder that `masterless site` built. The image is a screenshot of its first experiment in Chromium.
"""

from __future__ import annotations

import argparse
import asyncio
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from masterless.site.build import PREVIEW
from tests.masterless.site.hosting import LIVE, TEXT, click, serve, wait_for
from tests.masterless.site.phone import enabled_button
from tests.support.chromium import chromium

SIZE: Final = (1200, 630)
TITLE: Final = "The write succeeds anyway"
REDUCED_MOTION: Final = [{"name": "prefers-reduced-motion", "value": "reduce"}]


async def capture(site: Path, profile: Path) -> bytes:
    async with serve(site, []) as url, chromium(profile) as browser:
        page = await browser.open(url, size=SIZE)
        await page.send("Emulation.setEmulatedMedia", features=REDUCED_MOTION)
        await wait_for(page, LIVE)
        await click(page, "#dock [data-button=kill]")
        await wait_for(page, enabled_button("continue"))
        while TITLE not in await page.evaluate(TEXT):
            await page.evaluate(f"var before = {TEXT}; {enabled_button('continue')}.click()")
            await wait_for(page, f"{TEXT} !== before && {enabled_button('continue')}")
        return await page.screenshot()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("site", type=Path)
    site = parser.parse_args().site
    with TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        PREVIEW.write_bytes(asyncio.run(capture(site, Path(profile))))
    print(f"Wrote {PREVIEW.name}. Build the site again to publish it.")


if __name__ == "__main__":
    main()

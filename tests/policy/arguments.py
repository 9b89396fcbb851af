"""A pytest plugin that only validates the command line, so that `./demo.sh test` reports a mistake
before its slower checks. pytest has already rejected any unknown option when the hook runs.
"""

from __future__ import annotations

from pathlib import Path

import pytest


@pytest.hookimpl(tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> pytest.ExitCode:
    if not config.option.help and not config.option.pyargs:
        for argument in config.option.file_or_dir or ():
            if not Path(argument.partition("::")[0]).exists():
                raise pytest.UsageError(f"file or directory not found: {argument}")
    return pytest.ExitCode.OK

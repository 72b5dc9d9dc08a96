"""Imports the modules that dependencies would import during a first call.

If a process forks while one of its threads imports a module, the child waits for that module's lock without end.
"""

from contextlib import suppress
from importlib import import_module

LATE_IMPORTS = (
    "anyio._backends._asyncio",
    "anyio.streams.tls",
    "certifi",
    "concurrent.futures.thread",
    "encodings.idna",
    "httpcore",
    "sniffio",
)


def preload() -> None:
    for name in LATE_IMPORTS:
        # Other versions of the dependencies may lack a module, and then do not import it either.
        with suppress(ModuleNotFoundError):
            import_module(name)

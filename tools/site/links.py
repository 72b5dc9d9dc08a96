#!/usr/bin/env python3
"""Fails if a page of the built manual has a dead link or anchor: tools/site/links.py SITE.

TypeDoc and rustdoc check the links within their references.
"""

import os
import sys
from functools import cache
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    def __init__(self, file: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: list[str] = []
        self.feed(file.read_text())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.anchors.update(value for name, value in attrs if value and name == "id")
        self.links.extend(value for name, value in attrs if value and name in ("href", "src"))


@cache
def read_page(file: Path) -> Page:
    return Page(file)


def is_dead(site: Path, file: Path, link: str) -> bool:
    url = urlsplit(link)
    if url.scheme:
        return False
    target = Path(os.path.normpath(file.parent / unquote(url.path))) if url.path else file
    if not target.is_relative_to(site) or not target.is_file():
        return True
    return bool(url.fragment) and unquote(url.fragment) not in read_page(target).anchors


def main() -> None:
    site = Path(sys.argv[1]).resolve()
    files = sorted(file for file in site.rglob("*.html") if file.is_file() and not file.is_relative_to(site / "api"))
    dead = [(file, link) for file in files for link in read_page(file).links if is_dead(site, file, link)]
    if dead:
        sys.exit("\n".join(f"{file.relative_to(site)}: {link} leads nowhere" for file, link in dead))


if __name__ == "__main__":
    main()

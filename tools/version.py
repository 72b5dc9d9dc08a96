#!/usr/bin/env python3
"""Copies the version in Cargo.toml to the packages, deployments and pages that must spell it out."""

import argparse
import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).parent.parent
NUMBER = r"\d+\.\d+\.\d+"
# These describe earlier releases.
FROZEN = (":!chaos-tests/tests/releases", ":!docs/changelog.md")
# Each place is a git pathspec, and patterns for the text before and after the number.
PLACES = (
    ("clients/*/package.json", r'^  "version": "', '"'),
    ("package-lock.json", r'"name": "@roomkeeper/[a-z]+",\s+"version": "', '"'),
    ("*package*.json", r'"@roomkeeper/[a-z]+": "(?:>=)?', '"'),
    ("clients/python/pyproject.toml", r'^version = "', '"'),
    ("clients/typescript/src/*.ts", r'"roomkeeper-ts ', '"'),
    ("deploy/helm/roomkeeper/Chart.yaml", r'^(?:version: |appVersion: ")', ""),
    ("deploy/compose.yaml", r"image: roomkeeper:", "$"),
    ("deploy/Dockerfile", r"-t roomkeeper:", " "),
    # The image, and the files of `make dist`.
    ("*.md", r"\broomkeeper(?:-[a-z{},]+)?[-_:]", ""),
    # A node's version, whose commit is left out.
    ("*.md", r'[ "]', r"\+…"),
)


def read_version() -> str:
    found = re.search(rf'^\[workspace\.package\]\nversion = "({NUMBER})"$', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)
    if not found:
        raise SystemExit('version.py: [workspace.package] in Cargo.toml must begin with a line like version = "1.2.3"')
    return found[1]


def list_files(pathspec: str) -> list[Path]:
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", pathspec, *FROZEN]
    names = subprocess.check_output(command, cwd=ROOT, text=True).split("\0")
    # The index also lists deleted files.
    return [ROOT / name for name in names if (ROOT / name).is_file()]


def rewrite(version: str) -> dict[Path, str]:
    """Returns the new text of each file that names another version."""
    outdated: dict[Path, str] = {}
    for pathspec, before, after in PLACES:
        pattern = re.compile(f"({before}){NUMBER}(?={after})", re.MULTILINE)
        texts = {path: outdated.get(path) or path.read_text() for path in list_files(pathspec)}
        if not any(pattern.search(text) for text in texts.values()):
            raise SystemExit(f"version.py: nothing in {pathspec} matches {pattern.pattern}; update PLACES")
        for path, text in texts.items():
            rewritten = pattern.sub(rf"\g<1>{version}", text)
            if rewritten != text:
                outdated[path] = rewritten
    return outdated


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="change nothing, and fail if a file names another version")
    args = parser.parse_args()
    version = read_version()
    outdated = rewrite(version)
    if args.check and outdated:
        names = ", ".join(str(path.relative_to(ROOT)) for path in outdated)
        raise SystemExit(f"version.py: Cargo.toml has the version {version}, unlike {names}; run tools/version.py")
    for path, text in outdated.items():
        path.write_text(text)


if __name__ == "__main__":
    main()
